#!/bin/sh
# npm run bench:checks [-- SECONDS]: see main.ts. It needs the git history.
set -eu
cd "$(dirname "$0")/../../.."
# The last commit whose daemon ran no health checks.
BASELINE=f1f1481a
sh scripts/build/build.sh
baseline=$(mktemp -d)
trap 'rm -rf "$baseline"' EXIT
chmod 755 "$baseline"
git archive "$BASELINE" | tar -x -C "$baseline"
cp -a node_modules/. "$baseline/node_modules"
sh "$baseline/scripts/build/build.sh" --no-setup
sh scripts/env/on-lab.sh scripts/bench/checks/main.ts "$baseline" "$@"
