#!/bin/sh
# npm run test:upgrade [-- [--no-machines] VITEST OPTIONS]: builds the previous release from git history, once, and runs
# test/e2e/upgrade with it and the working tree. Then it updates that release's machines, its Compose
# volumes and its chart. Needs the npm registry. test/formats covers what the releases before it stored.
#   --no-machines   only test/e2e/upgrade; the others need Docker or root
set -eu
previous=bb2eae796d98716e0d5c049dfafe9977e68e4247
machines=yes
[ "${1:-}" != --no-machines ] || { machines=; shift; }
cd "$(dirname "$0")/../.."
. scripts/env/cache.sh
earlier_release "$previous"
sh scripts/build/build.sh
sh scripts/env/system-packages.sh

status=0
TENURE_TEST_PREVIOUS=$(printf %.8s "$previous")=$release \
  sh scripts/env/unprivileged.sh vitest run --configLoader native --project install test/e2e/upgrade "$@" || status=1
[ -n "$machines" ] || exit "$status"
sh scripts/env/containers.sh --from "$previous" tutorial test/e2e/containers/tutorial.release.container.test.ts "$@" || status=1
sh scripts/env/containers.sh --no-tutorial tests test/e2e/containers/cluster.container.test.ts -t 'previous release' || status=1
if [ "$(id -u)" = 0 ]; then
  sh scripts/kubernetes/test.sh vitest run --configLoader native --project kubernetes -t 'earlier chart' || status=1
else
  echo "upgrade test: NOT RUN: the chart, because the kubelet needs root" >&2
fi
exit "$status"
