#!/bin/sh
# npm run ledger: installs and builds what the jobs share, so that no two of them do so at once, and starts main.ts.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/env/setup.sh
case " $* " in
  *' --check '* | *' --help '*) ;;
  *) TENURE_TEST_PART=files sh scripts/env/test.sh --help > /dev/null && sh scripts/build/build.sh || exit ;;
esac
exec node_modules/.bin/node scripts/ci/main.ts "$@"
