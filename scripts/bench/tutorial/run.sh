#!/bin/sh
# npm run bench:tutorial: see main.ts.
set -eu
cd "$(dirname "$0")/../../.."
sh scripts/env/setup.sh
node_modules/.bin/node scripts/bench/tutorial/options.ts "$@"
case " $* " in *' --help '*) exit 0 ;; esac
exec sh scripts/env/containers.sh benchmark "$@"
