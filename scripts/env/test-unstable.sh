#!/bin/sh
# test-unstable.sh [FROM-]MAJOR FILE...: runs real-server tests on the programs of unstable-programs.sh, with the build
# that exists. With FROM, clusters start on that version of PostgreSQL, and the upgrade tests take them to MAJOR.
set -eu
cd "$(dirname "$0")/../.."
[ $# -ge 2 ] || { echo "usage: test-unstable.sh [FROM-]MAJOR FILE... [ARGS FOR VITEST]" >&2; exit 2; }
from=${1%-*} major=${1#*-}
shift
usr=$(sh scripts/env/unstable-programs.sh "$major")
if [ "$from" = 17 ]; then
  old=$(sh scripts/env/conda-postgres.sh 17)
  [ -n "$old" ] || exit 1
else
  old=$(sh scripts/env/unstable-programs.sh "$from")/lib/postgresql/$from/bin
fi
new=$usr/lib/postgresql/$major/bin
programs=$usr/programs
for line in "$new/postgres -V" "$programs/etcd --version" "$programs/haproxy -v" "$programs/pgbouncer -V" "$programs/pgbackrest version"; do
  "${line% *}" "${line##* }" | sed -n 1p
done
export TENURE_LAB_PATH="$old:$programs" TENURE_LAB_BIN_DIR="$old" TENURE_LAB_NEWER_BIN_DIR="$new" TENURE_LAB_NEWEST_BIN_DIR="$new" \
  TENURE_LAB_NEWER_PGBACKREST_DIR="$programs" TENURE_LAB_NEWER_PGBOUNCER_DIR="$programs" TENURE_TEST_PART=files
exec sh scripts/env/test.sh "$@"
