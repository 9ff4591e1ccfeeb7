#!/bin/sh
# drivers.sh [DIR]: unpacks the drivers in which test/machines/connection tries the printed settings, and prints their
# directory, the value of TENURE_LAB_DRIVERS_DIR. Nothing is installed on the machine. Prints nothing if one is not available.
set -eu
cd "$(dirname "$0")/../.."
if [ "$(id -u)" = 0 ]; then drivers=${1:-/opt/drivers}; else drivers=${1:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/drivers}; fi
. scripts/env/debian-suite.sh
go_client=test/machines/connection/clients/client.go

unavailable() {
  echo "a driver is not available, so the printed connection settings are not tested" >&2
  exit 0
}

# wrap NAME PROGRAM [VARIABLE=VALUE]...: bin/NAME runs a program of $prefix/root with the libraries there.
wrap() {
  name=$1 program=$2
  shift 2
  printf '#!/bin/sh\nexec env %s "%s" --library-path "%s" "%s" "$@"\n' \
    "$*" "$loader" "${loader%/*}" "$prefix/root$program" > "$drivers/bin/$name"
  chmod 755 "$drivers/bin/$name"
}

# Debian 13 has version 1.5 of Ruby's pg, which gives up at connect_timeout, and an asyncpg whose pool takes a function.
python_ruby_and_exporter() {
  read_suites trixie &&
    download python3-asyncpg python3-django python3-psycopg ruby-pg ruby-activerecord prometheus-postgres-exporter || unavailable
  unpack 'python3*' 'ruby*' 'prometheus*'
  usr=$prefix/root/usr
  wrap python3 /usr/bin/python3 "PYTHONHOME='$usr'"
  wrap exporter /usr/bin/prometheus-postgres-exporter
  gems=$(find "$usr" -type d -name specifications -printf '%h:')
  libraries=$(printf '%s:' "$usr"/lib/ruby/vendor_ruby "$usr"/lib/ruby/[0-9]* "$usr"/lib/*/ruby/[0-9]* "$usr"/lib/*/ruby/vendor_ruby/[0-9]*)
  wrap ruby /usr/bin/ruby "RUBYLIB='$libraries'" "GEM_PATH='$gems'"
  "$drivers/bin/python3" -m compileall -q "$usr/lib" > /dev/null || true
}

# No release of Debian has version 5 of pgx.
go_drivers() {
  read_suites sid && download golang-go golang-github-jackc-pgx-v5-dev golang-github-lib-pq-dev || unavailable
  for package in "$prefix"/apt/archives/golang*.deb; do dpkg-deb -x "$package" "$prefix/root"; done
  GO111MODULE=off CGO_ENABLED=0 GOPATH=$prefix/root/usr/share/gocode GOCACHE=$prefix/cache \
    "$prefix"/root/usr/lib/go-*/bin/go build -o "$drivers/bin/go-client" "$go_client" >&2
  rm -rf "$prefix/apt" "$prefix/root" "$prefix/cache"
}

postgres_js() {
  npm install --prefix "$prefix" --no-audit --no-fund --loglevel=error postgres@4.4.0 postgres3@npm:postgres@3.4.12 >&2 ||
    unavailable
}

# The oldest version of pg that tenure-client supports.
oldest_pg() {
  npm install --prefix "$prefix" --no-audit --no-fund --loglevel=error pg@8.16.3 >&2 || unavailable
}

# once STEP [FILE]: runs the step in a directory of its name, unless it has succeeded with this FILE.
once() {
  prefix=$drivers/$1
  stamp=$(cksum < "${2:-/dev/null}")
  [ "$(cat "$prefix/done" 2> /dev/null)" != "$stamp" ] || return 0
  mkdir -p "$prefix"
  "$1"
  echo "$stamp" > "$prefix/done"
}

# The tests run as another user.
umask 022
mkdir -p "$drivers/bin"
# Jobs that run side by side all call this script.
exec 9> "$drivers/lock"
flock 9
once python_ruby_and_exporter
once postgres_js
once oldest_pg
once go_drivers "$go_client"
echo "$drivers"
