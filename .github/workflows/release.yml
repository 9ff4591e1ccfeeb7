# Builds and tests the files of a release, and attaches them to the run. It publishes nothing.
name: Release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: |
          version=$(node -p 'require("./package.json").version')
          [ "$GITHUB_REF_NAME" = "v$version" ] || { echo "The tag is $GITHUB_REF_NAME, but package.json has $version."; exit 1; }
      - run: npm run release
      - name: Test the files
        # The tests start a Docker engine of their own, which must not find the runner's containerd.
        run: |
          sudo systemctl stop docker.socket docker containerd
          sudo env "PATH=$PATH" CI=true npm run test:release
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: dist/release
          if-no-files-found: error
          compression-level: 0
