#!/bin/sh
# npm run takeovers: see scripts/takeovers/main.ts.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/build/build.sh
sh scripts/env/system-packages.sh
sh scripts/env/system-packages.sh --optional iproute2 iptables || true
exec sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node scripts/takeovers/main.ts "$@"
