#!/bin/sh
# run.sh [PRESET] [OPTIONS]: prepares what a preset of presets.ts is measured on, and starts main.ts there.
set -eu
cd "$(dirname "$0")/../.."
case ${1:--} in -*) set -- lab "$@" ;; esac
main=scripts/bench/main.ts

case $1 in
  tutorial) images=benchmark ;;
  setup) images=machine ;;
  adoption) images=patroni ;;
  hosts | compose) images=$1 ;;
  *) images= ;;
esac
if [ -n "$images" ]; then
  # A wrong option is reported before any image is built.
  sh scripts/env/setup.sh
  node_modules/.bin/node $main "$@" --check
  case " $* " in *' --help '*) exit 0 ;; esac
  [ "$1" != tutorial ] || sh scripts/env/system-packages.sh iproute2 vde-switch vde-wirefilter >&2
  exec sh scripts/env/containers.sh run "$images" $main "$@"
fi

sh scripts/build/build.sh >&2
case $1 in
  lab | routing)
    if [ "$1" = lab ]; then packages='wrk pgbackrest'; else packages='keepalived curl'; fi
    sh scripts/env/system-packages.sh $packages iproute2 iptables >&2
    exec sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node $main "$@"
    ;;
  sick)
    sh scripts/env/system-packages.sh pgbackrest openssl iproute2 iptables >&2
    exec sh scripts/env/disks.sh sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node $main "$@"
    ;;
  calls)
    sh scripts/env/system-packages.sh pgbackrest openssl chromium iproute2 iptables >&2
    exec sh scripts/env/unprivileged.sh sh scripts/chaos/enter.sh node $main "$@"
    ;;
  upgrade)
    export TENURE_LAB_NEWER_BIN_DIR="${TENURE_LAB_NEWER_BIN_DIR:-$(sh scripts/env/conda-postgres.sh 17)}"
    export TENURE_LAB_PATH="${TENURE_LAB_NEWER_PGBACKREST_DIR:-$(sh scripts/env/newer-pgbackrest.sh)}"
    ;;
  restore | reinit) sh scripts/env/system-packages.sh pgbackrest >&2 ;;
  checks)
    baseline=$(mktemp -d)
    trap 'rm -rf "$baseline"' EXIT
    chmod 755 "$baseline"
    # The last commit whose daemon ran no health checks.
    git archive f1f1481a | tar -x -C "$baseline"
    cp -a node_modules/. "$baseline/node_modules"
    sh "$baseline/scripts/build/build.sh" --no-setup >&2
    TENURE_BENCH_BASELINE=$baseline sh scripts/env/on-lab.sh $main "$@"
    exit
    ;;
esac
exec sh scripts/env/on-lab.sh $main "$@"
