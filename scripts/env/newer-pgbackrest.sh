#!/bin/sh
# newer-pgbackrest.sh [DIR]: unpacks Debian 13's pgBackRest, which supports PostgreSQL 17, and prints a directory
# for PATH, the value of TENURE_LAB_NEWER_PGBACKREST_DIR. Debian 12's stops at 15, and conda-forge has none.
exec sh "$(dirname "$0")/debian-program.sh" trixie /usr/bin/pgbackrest "$@"
