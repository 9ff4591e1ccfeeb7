#!/bin/sh
# debian-program.sh SUITE PROGRAM [DIR]: unpacks the package named like PROGRAM, such as /usr/bin/pgbackrest, and its
# libraries from another Debian suite, and prints a directory for PATH.
# apt works in DIR, so nothing is installed on the machine. Prints nothing if the packages are not available.
set -eu
suite=$1 program=$2 name=${2##*/}
if [ "$(id -u)" = 0 ]; then prefix=${3:-/opt/$name}; else prefix=${3:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/$name}; fi
. "$(dirname "$0")/debian-suite.sh"

if [ ! -x "$prefix/bin/$name" ]; then
  # The servers run as another user.
  umask 022
  mkdir -p "$prefix/bin"
  if ! { read_suites "$suite" && download "$name"; }; then
    echo "$name of Debian $suite is not available, so it is not tested" >&2
    exit 0
  fi
  unpack "$name"
  # pgBackRest starts its workers by argv[0].
  printf '#!/bin/sh\nexec "%s" --library-path "%s" --argv0 "$0" "%s" "$@"\n' \
    "$loader" "${loader%/*}" "$prefix/root$program" > "$prefix/bin/$name"
  chmod 755 "$prefix/bin/$name"
fi
echo "$prefix/bin"
