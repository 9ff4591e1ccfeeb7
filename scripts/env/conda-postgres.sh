#!/bin/sh
# conda-postgres.sh MAJOR [DIR]: installs that PostgreSQL from conda-forge, and prints its bin directory.
# Prints nothing without micromamba; the tests that need that version are then skipped.
set -eu
version=${1:-}
case $version in '' | *[!0-9]*) echo "PostgreSQL: found \"$version\"; allowed: a major version, such as 17" >&2; exit 2 ;; esac
if [ "$(id -u)" = 0 ]; then prefix=${2:-/opt/pg$version}; else prefix=${2:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/pg$version}; fi
command -v micromamba > /dev/null || [ -x "$prefix/bin/postgres" ] || {
  echo "micromamba is not installed: PostgreSQL $version is not tested" >&2
  exit 0
}
# The servers run as another user.
umask 022
mkdir -p "${prefix%/*}"
# Jobs that run side by side may ask for the same version.
exec 9> "$prefix.lock"
flock 9
[ -x "$prefix/bin/postgres" ] || micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "postgresql=$version" >&2
echo "$prefix/bin"
