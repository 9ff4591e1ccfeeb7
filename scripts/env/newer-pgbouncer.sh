#!/bin/sh
# newer-pgbouncer.sh [DIR]: unpacks the PgBouncer of Debian unstable, 1.26 or later, and prints a directory for PATH,
# the value of TENURE_LAB_NEWER_PGBOUNCER_DIR.
exec sh "$(dirname "$0")/debian-program.sh" sid /usr/sbin/pgbouncer "$@"
