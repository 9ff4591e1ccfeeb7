#!/bin/sh
# npm run bench: see scripts/bench/main.ts.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/build/build.sh
sh scripts/env/system-packages.sh wrk pgbackrest iproute2 iptables
exec sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node scripts/bench/main.ts "$@"
