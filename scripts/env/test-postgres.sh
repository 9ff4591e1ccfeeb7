#!/bin/sh
# test-postgres.sh MAJOR[-NEWER] FILE...: runs real-server tests on that PostgreSQL from conda-forge, with the build
# that exists. Upgrades and imports lead to NEWER, or to 17.
set -eu
cd "$(dirname "$0")/../.."
[ $# -ge 2 ] || { echo "usage: test-postgres.sh MAJOR[-NEWER] FILE... [ARGS FOR VITEST]" >&2; exit 2; }
case $1 in *-*) major=${1%-*} newer=${1#*-} ;; *) major=$1 newer=17 ;; esac
shift
old=$(sh scripts/env/conda-postgres.sh "$major")
new=$(sh scripts/env/conda-postgres.sh "$newer")
[ -n "$old" ] && [ -n "$new" ] || exit 1
# Debian 12's pgBackRest stops at PostgreSQL 15.
pgbackrest=
[ "$major" -le 15 ] || pgbackrest=:$(sh scripts/env/newer-pgbackrest.sh)
export TENURE_LAB_PATH="$old$pgbackrest" TENURE_LAB_BIN_DIR="$old" TENURE_LAB_NEWER_BIN_DIR="$new" TENURE_TEST_PART=files
exec sh scripts/env/test.sh "$@"
