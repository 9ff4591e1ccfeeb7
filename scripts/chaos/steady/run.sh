#!/bin/sh
# npm run real-network and npm run bulk-load: see main.ts.
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/build/build.sh
sh scripts/env/system-packages.sh pgbackrest openssl iproute2 iptables iputils-ping vde-switch vde-wirefilter
exec sh scripts/env/disks.sh sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node scripts/chaos/steady/main.ts "$@"
