#!/bin/sh
# npm test: set-up, type-check, lint, build, unit and integration tests. Runs all of them and fails if one did.
# TENURE_TEST_REPORT=FILE: vitest's results as JSON in FILE, the checks' in FILE.checks.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/env/setup.sh
sh scripts/env/system-packages.sh pgbackrest
# Where there is none to be had, its tests are skipped.
sh scripts/env/system-packages.sh --optional patroni || echo "test: no Patroni; the tests of a change-over are skipped" >&2
PATH=$PWD/node_modules/.bin:$PATH
report=${TENURE_TEST_REPORT:-}
status=0

check() {
  name=$1
  shift
  echo "== $name"
  if "$@"; then result=passed; else result=failed; status=1; fi
  [ -z "$report" ] || echo "$name $result" >> "$report.checks"
}
check type-check tsc --noEmit
check lint biome check --error-on-warnings
# What people run; and each of some hundred daemons of the tests starts with a third of the processor time.
check build sh scripts/build/build.sh
# native: Node reads vitest.config.ts itself; the bundling loader would write into the checkout.
echo "== tests"
set -- sh scripts/env/unprivileged.sh vitest run --configLoader native "$@"
if [ "$status" = 0 ]; then exec "$@"; fi
"$@" || true
exit "$status"
