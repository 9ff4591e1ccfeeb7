#!/bin/sh
# npm run chaos, takeovers and sick: see scripts/chaos/main.ts.
set -eu
cd "$(dirname "$0")/../.."
case " $* " in
  *' --machines '*)
    sh scripts/env/setup.sh
    node_modules/.bin/node scripts/chaos/machines/options.ts "$@"
    case " $* " in *' --help '*) exit 0 ;; esac
    exec sh scripts/env/containers.sh run chaos scripts/chaos/machines/main.ts "$@"
    ;;
esac
sh scripts/build/build.sh
sh scripts/env/system-packages.sh
sh scripts/env/system-packages.sh --optional iproute2 iptables || true
exec sh scripts/env/disks.sh sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node scripts/chaos/main.ts "$@"
