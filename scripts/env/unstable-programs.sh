#!/bin/sh
# unstable-programs.sh MAJOR: unpacks that PostgreSQL from Debian's unstable or experimental suite, with unstable's etcd,
# HAProxy, PgBouncer and pgBackRest, and prints their /usr. A copy serves for a week.
set -eu
major=${1:-}
case $major in '' | *[!0-9]*) echo "PostgreSQL: found \"$major\"; allowed: a major version, such as 19" >&2; exit 2 ;; esac
if [ "$(id -u)" = 0 ]; then parent=/opt; else parent=${XDG_CACHE_HOME:-$HOME/.cache}/tenure; fi
prefix=$parent/unstable-pg$major
usr=$prefix/root/usr
. "$(dirname "$0")/debian-suite.sh"

if [ -z "$(find "$prefix/complete" -mtime -7 2> /dev/null)" ]; then
  # The servers run as another user.
  umask 022
  rm -rf "$prefix"
  read_suites sid experimental
  set -- "postgresql-$major" "postgresql-client-$major" etcd-server etcd-client haproxy pgbouncer pgbackrest patchelf
  # apt takes a dependency from experimental only when told to.
  printf 'Package: libpq5\nPin: release a=experimental\nPin-Priority: 500\n' > "$prefix/apt/preferences"
  download -o Dir::Etc::Preferences="$prefix/apt/preferences" "$@"
  unpack "$@"
  mkdir "$usr/programs"
  for name in bin/etcd bin/etcdctl sbin/haproxy sbin/pgbouncer bin/pgbackrest; do mv "$usr/$name" "$usr/programs"; done
  # Started through a wrapper, a server would appear in /proc as the loader, and Tenure would not recognize it.
  patchelf() { "$loader" --library-path "${loader%/*}" "$usr/bin/patchelf" "$@"; }
  for program in "$usr"/programs/* "$usr/lib/postgresql/$major"/bin/*; do
    patchelf --print-interpreter "$program" > /dev/null 2>&1 || continue
    patchelf --set-interpreter "$loader" "$program"
    patchelf --force-rpath --set-rpath "${loader%/*}" "$program"
  done
  touch "$prefix/complete"
fi
echo "$usr"
