#!/bin/sh
# npm test: types, lint, build, unit tests, fixed simulator seeds and the main paths on real servers.
# Arguments go to vitest, and select among all tests. Every step runs, even after one has failed.
# TENURE_TEST_REPORT=FILE: vitest's results as JSON in FILE, and those of every step in FILE.results (test/support/results.ts).
# TENURE_TEST_PART=files: only vitest, for the given files.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/env/setup.sh
[ $# -gt 0 ] || export TENURE_TEST_PART="${TENURE_TEST_PART:-quick}"
if [ "${TENURE_TEST_PART:-}" = quick ]; then
  sh scripts/env/system-packages.sh
else
  sh scripts/env/system-packages.sh pgbackrest openssl curl chromium prometheus spin gcc pgloader python3-django python3-psycopg2 zsh
  # Their packages are named after the version of PostgreSQL, which must be installed first.
  sh scripts/env/system-packages.sh pg_cron wal2json
  sh scripts/env/system-packages.sh python3-sqlalchemy libpostgresql-jdbc-java default-jdk-headless
  sh scripts/env/system-packages.sh --optional patroni || echo "test: Patroni is not available; the migration tests are skipped" >&2
  sh scripts/env/system-packages.sh --optional iproute2 iptables || echo "test: iptables is not available; the tests on three machines are skipped" >&2
  sh scripts/env/system-packages.sh --optional iputils-ping vde-switch vde-wirefilter || echo "test: wirefilter is not available; the test with a delay is skipped" >&2
  sh scripts/kubernetes/tools.sh helm > /dev/null || echo "test: helm is not available; the chart tests will fail" >&2
  export TENURE_LAB_NEWER_BIN_DIR="${TENURE_LAB_NEWER_BIN_DIR:-$(sh scripts/env/conda-postgres.sh 17)}"
  export TENURE_LAB_NEWEST_BIN_DIR="${TENURE_LAB_NEWEST_BIN_DIR:-$(sh scripts/env/conda-postgres.sh 18)}"
  export TENURE_LAB_NEWER_PGBACKREST_DIR="${TENURE_LAB_NEWER_PGBACKREST_DIR:-$(sh scripts/env/newer-pgbackrest.sh)}"
  export TENURE_LAB_NEWER_PGBOUNCER_DIR="${TENURE_LAB_NEWER_PGBOUNCER_DIR:-$(sh scripts/env/newer-pgbouncer.sh)}"
  export TENURE_LAB_OTHER_HAPROXY_DIRS="${TENURE_LAB_OTHER_HAPROXY_DIRS:-$(sh scripts/env/other-haproxies.sh)}"
  export TENURE_LAB_RCLONE="${TENURE_LAB_RCLONE:-$(sh scripts/env/rclone.sh)}"
  # The drivers take minutes to fetch, so a job gets them only if it names a test of the connections.
  case ${TENURE_TEST_PART:-all}:$* in all:* | *connection*)
    export TENURE_LAB_DRIVERS_DIR="${TENURE_LAB_DRIVERS_DIR:-$(sh scripts/env/drivers.sh)}" ;;
  esac
  case ${TENURE_TEST_PART:-all}:$* in all:* | *azure*)
    export TENURE_LAB_AZURITE="${TENURE_LAB_AZURITE:-$(sh scripts/env/azurite.sh)}" ;;
  esac
fi
PATH=$PWD/node_modules/.bin:$PATH
report=${TENURE_TEST_REPORT:-}
status=0
# Both root and the tests' user add to this file.
[ -z "$report" ] || (umask 0 && : >> "$report.results")

check() {
  name=$1
  shift
  echo "== $name"
  if "$@"; then passed=1 failure=; else passed=0 failure="{\"test\":\"$name\",\"message\":\"\"}" status=1; fi
  [ -z "$report" ] || echo "{\"file\":\"$name\",\"passed\":$passed,\"failures\":[$failure],\"skips\":[]}" >> "$report.results"
}
if [ "${TENURE_TEST_PART:-}" != files ]; then
  check type-check npm run --silent typecheck
  check lint biome check --error-on-warnings
  # The tests run what users run, and a built daemon starts three times faster.
  check build sh scripts/build/build.sh
fi
# The native loader reads vitest.config.ts in place; the bundling one would write into the checkout.
echo "== tests"
disks=
[ "${TENURE_TEST_PART:-}" = quick ] || disks='sh scripts/env/disks.sh'
set -- sh scripts/env/in-memory.sh $disks sh scripts/env/unprivileged.sh vitest run --configLoader native "$@"
if [ "$status" = 0 ]; then exec "$@"; fi
"$@" || true
exit "$status"
