#!/bin/sh
# npm run chaos: see scripts/chaos/main.ts.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/build/build.sh
sh scripts/env/system-packages.sh
sh scripts/env/system-packages.sh --optional iproute2 iptables || true
exec sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node scripts/chaos/main.ts "$@"
