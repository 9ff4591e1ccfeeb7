#!/bin/sh
# newer-pgbackrest.sh [DIR]: unpacks Debian 13's pgBackRest, which supports PostgreSQL 17, and prints a directory
# for PATH, the value of TENURE_LAB_NEWER_PGBACKREST_DIR. Debian 12's stops at 15, and conda-forge has none.
# apt works in DIR, so nothing is installed on the machine. Prints nothing if the packages are not available.
set -eu
if [ "$(id -u)" = 0 ]; then prefix=${1:-/opt/pgbackrest}; else prefix=${1:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/pgbackrest}; fi
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

apt() {
  apt-get -qq -o Dir::Etc::SourceList="$prefix/apt/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State="$prefix/apt" \
    -o Dir::State::status="$prefix/apt/status" -o Dir::Cache="$prefix/apt" -o APT::Sandbox::User="$(id -un)" "$@" >&2
}

if [ ! -x "$prefix/bin/pgbackrest" ]; then
  # The servers run as another user.
  umask 022
  mkdir -p "$prefix/apt/lists/partial" "$prefix/apt/archives/partial" "$prefix/bin"
  : > "$prefix/apt/status"
  echo "deb [signed-by=$keyring] http://deb.debian.org/debian trixie main" > "$prefix/apt/sources.list"
  if ! { apt update && apt install -y --download-only --no-install-recommends pgbackrest; }; then
    echo "Debian 13's pgBackRest is not available: backups across a major upgrade are not tested" >&2
    exit 0
  fi
  for package in "$prefix"/apt/archives/lib*.deb "$prefix"/apt/archives/zlib*.deb "$prefix"/apt/archives/pgbackrest_*.deb; do
    dpkg-deb -x "$package" "$prefix/root"
  done
  rm -rf "$prefix/apt"
  loader=$(ls "$prefix"/root/usr/lib/*/ld-linux* | grep -m 1 -e -linux-gnu)
  # pgBackRest starts its workers by argv[0].
  printf '#!/bin/sh\nexec "%s" --library-path "%s" --argv0 "$0" "%s" "$@"\n' \
    "$loader" "${loader%/*}" "$prefix/root/usr/bin/pgbackrest" > "$prefix/bin/pgbackrest"
  chmod 755 "$prefix/bin/pgbackrest"
fi
echo "$prefix/bin"
