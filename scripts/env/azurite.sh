#!/bin/sh
# azurite.sh [DIR]: installs Azurite, Microsoft's emulator of Azure Storage, and prints the path of its blob service, the
# value of TENURE_LAB_AZURITE. Only one test needs it, so it is no dependency of the project. Prints nothing if npm fails.
set -eu
version=3.37.0
if [ "$(id -u)" = 0 ]; then prefix=${1:-/opt/azurite}; else prefix=${1:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/azurite}; fi
if [ ! -e "$prefix/installed-$version" ]; then
  # The tests run as another user.
  umask 022
  mkdir -p "$prefix"
  npm install --prefix "$prefix" --ignore-scripts --no-audit --no-fund --loglevel error "azurite@$version" >&2 ||
    { echo "Azurite is not available, so azure:// is not tested" >&2; exit 0; }
  : > "$prefix/installed-$version"
fi
echo "$prefix/node_modules/azurite/dist/src/blob/main.js"
