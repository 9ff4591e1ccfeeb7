# Runs every job of the ledger, divided into shards, and checks their results together. It commits nothing.
# This workflow has never run on GitHub.
name: Ledger

on:
  push:
    tags: ['v*']
  schedule:
    - cron: '0 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  shard:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: Run the jobs
        # The tests start a Docker engine of their own, which must not find the runner's containerd.
        run: |
          sudo systemctl stop docker.socket docker containerd
          rm -f .ci/ledger.json
          sudo env "PATH=$PATH" CI=true npm run ledger -- --shard "$SHARD"
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: |
            .ci/ledger.json
            .ci/logs
          include-hidden-files: true

  check:
    needs: shard
    if: always()
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: actions/download-artifact@v6
        with:
          path: ${{ runner.temp }}/shards
      - run: |
          jq -s add "$RUNNER_TEMP"/shards/*/ledger.json > .ci/ledger.json
          npm run ledger:check
