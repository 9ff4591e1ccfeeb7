#!/bin/sh
# npm run test:upgrade [-- [--no-machines] VITEST OPTIONS]: builds the earlier releases from git history, once, and
# runs test/e2e/upgrade with each of them and the working tree. Then it upgrades the clusters that `init` of d07aee3a,
# 9ce8cb05, a3019844, db05fb03 and bb2eae79 make on systemd machines, two sites that db05fb03 has linked, and the Compose volumes
# and the chart of bb2eae79. Needs the npm registry.
#   --no-machines   only test/e2e/upgrade; the others need Docker or root
set -eu
releases="9ce8cb059bd32dd12858372caf087131afd17e4f d07aee3aefd9e58bc4bd4c4e8aa6e677695a72e7 c40c0db323789f1c4c9b12ab9f11d7641056be0a 1ed08814112c7ce2eb65b4e8cc599dde6699cd2f a30198441c57eafa0d729b53c3b71aabd591706d db05fb03669ee101b43ba991278d5463f82d1306 bb2eae796d98716e0d5c049dfafe9977e68e4247"
machines=yes
[ "${1:-}" != --no-machines ] || { machines=; shift; }
cd "$(dirname "$0")/../.."
. scripts/env/cache.sh
previous=
for one in $releases; do
  earlier_release "$one"
  previous=${previous:+$previous:}$(printf %.8s "$one")=$release
done
sh scripts/build/build.sh
sh scripts/env/system-packages.sh

status=0
TENURE_TEST_PREVIOUS=$previous \
  sh scripts/env/unprivileged.sh vitest run --configLoader native --project install test/e2e/upgrade "$@" || status=1
[ -n "$machines" ] || exit "$status"
for release in d07aee3a 9ce8cb05 a3019844 db05fb03 bb2eae79; do
  sh scripts/env/containers.sh --from "$release" tutorial test/e2e/containers/tutorial.release.container.test.ts "$@" || status=1
done
sh scripts/env/containers.sh --from db05fb03 tutorial test/e2e/containers/upgrade-sites.container.test.ts "$@" || status=1
sh scripts/env/containers.sh --no-tutorial tests test/e2e/containers/cluster.container.test.ts -t 'previous release' || status=1
if [ "$(id -u)" = 0 ]; then
  sh scripts/kubernetes/test.sh vitest run --configLoader native --project kubernetes -t 'earlier chart' || status=1
else
  echo "upgrade test: NOT RUN: the chart, because the kubelet needs root" >&2
fi
exit "$status"
