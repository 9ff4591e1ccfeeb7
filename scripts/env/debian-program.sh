#!/bin/sh
# debian-program.sh SUITE PROGRAM [DIR]: unpacks the package named like PROGRAM, such as /usr/bin/pgbackrest, and its
# libraries from another Debian suite, and prints a directory for PATH.
# apt works in DIR, so nothing is installed on the machine. Prints nothing if the packages are not available.
set -eu
suite=$1 program=$2 name=${2##*/}
if [ "$(id -u)" = 0 ]; then prefix=${3:-/opt/$name}; else prefix=${3:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/$name}; fi
keyring=/usr/share/keyrings/debian-archive-keyring.gpg

apt() {
  apt-get -qq -o Dir::Etc::SourceList="$prefix/apt/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State="$prefix/apt" \
    -o Dir::State::status="$prefix/apt/status" -o Dir::Cache="$prefix/apt" -o APT::Sandbox::User="$(id -un)" "$@" >&2
}

if [ ! -x "$prefix/bin/$name" ]; then
  # The servers run as another user.
  umask 022
  mkdir -p "$prefix/apt/lists/partial" "$prefix/apt/archives/partial" "$prefix/bin"
  : > "$prefix/apt/status"
  echo "deb [signed-by=$keyring] http://deb.debian.org/debian $suite main" > "$prefix/apt/sources.list"
  if ! { apt update && apt install -y --download-only --no-install-recommends "$name"; }; then
    echo "$name of Debian $suite is not available, so it is not tested" >&2
    exit 0
  fi
  for package in "$prefix"/apt/archives/lib*.deb "$prefix"/apt/archives/zlib*.deb "$prefix"/apt/archives/"$name"_*.deb; do
    dpkg-deb -x "$package" "$prefix/root"
  done
  rm -rf "$prefix/apt"
  loader=$(ls "$prefix"/root/usr/lib/*/ld-linux* | grep -m 1 -e -linux-gnu)
  # pgBackRest starts its workers by argv[0].
  printf '#!/bin/sh\nexec "%s" --library-path "%s" --argv0 "$0" "%s" "$@"\n' \
    "$loader" "${loader%/*}" "$prefix/root$program" > "$prefix/bin/$name"
  chmod 755 "$prefix/bin/$name"
fi
echo "$prefix/bin"
