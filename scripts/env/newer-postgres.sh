#!/bin/sh
# newer-postgres.sh [--newest] [DIR]: installs conda-forge's PostgreSQL 17 and prints its bin directory, the value
# of TENURE_LAB_NEWER_BIN_DIR. With --newest: PostgreSQL 18, for TENURE_LAB_NEWEST_BIN_DIR.
# Prints nothing without micromamba; the import tests then use one version.
set -eu
version=17
if [ "${1:-}" = --newest ]; then version=18; shift; fi
if [ "$(id -u)" = 0 ]; then prefix=${1:-/opt/pg$version}; else prefix=${1:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/pg$version}; fi
if [ ! -x "$prefix/bin/postgres" ]; then
  command -v micromamba > /dev/null || { echo "micromamba is not installed: the major upgrade is not tested" >&2; exit 0; }
  # The servers run as another user.
  umask 022
  micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "postgresql=$version" >&2
fi
echo "$prefix/bin"
