#!/bin/sh
# npm run incidents: see main.ts.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/build/build.sh
sh scripts/env/system-packages.sh pgbackrest openssl curl iproute2 iptables
exec sh scripts/env/in-memory.sh sh scripts/env/disks.sh sh scripts/env/unprivileged.sh \
  sh scripts/chaos/enter.sh node scripts/incidents/main.ts "$@"
