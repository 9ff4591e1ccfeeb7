#!/bin/sh
# Prints the versions of the servers that a test finds here, for the ledger. It also runs in the tests' images.
PATH=$PATH:/usr/sbin

# version NAME PROGRAM ARGUMENT
version() {
  number=$("$2" "$3" 2> /dev/null | grep -oE '[0-9]+(\.[0-9]+|(beta|rc)[0-9]+|devel)+' | head -n 1)
  [ -z "$number" ] || echo "$1 $number"
}
for bin in ${TENURE_LAB_BIN_DIR:-/usr/lib/postgresql/*/bin /usr/pgsql-*/bin}; do version PostgreSQL "$bin/postgres" -V; done
for bin in ${TENURE_LAB_NEWER_BIN_DIR:-} ${TENURE_LAB_NEWEST_BIN_DIR:-}; do version 'newer PostgreSQL' "$bin/postgres" -V; done
version etcd etcd --version
version HAProxy haproxy -v
version PgBouncer pgbouncer -V
version pgBackRest pgbackrest version
version 'newer PgBouncer' "${TENURE_LAB_NEWER_PGBOUNCER_DIR:-/nonexistent}/pgbouncer" -V
version 'newer pgBackRest' "${TENURE_LAB_NEWER_PGBACKREST_DIR:-/nonexistent}/pgbackrest" version
dpkg-query -W -f 'Patroni ${source:Upstream-Version}\n' patroni 2> /dev/null | grep '[0-9]' || true
