name: Set up
description: Installs Node.js, micromamba and the packagers. The project's scripts install the rest.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v6
      with:
        node-version: 24
        package-manager-cache: false
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install -y --no-install-recommends debian-archive-keyring rpm
        # The tests build their networks in user namespaces, which Ubuntu restricts.
        sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
        # They start as root, in a checkout of another user.
        sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
        npm run setup
