#!/bin/sh
# containers.sh TASK... [ARGS]: builds the images and tests them, in a Docker engine of its own (as root, or by
# sudo without a password) or in the one that answers. ARGS go to vitest in the last task.
#   tests        test/e2e/containers: the images, docker-compose.yml, the systemd unit, the tutorial
#   tutorial     only the tests on systemd machines, which need one image and the .deb; ARGS: which files
#   bench        scripts/bench/setup on the tutorial's machines; ARGS: its options
#   benchmark    scripts/bench/tutorial, likewise
#   chaos        scripts/chaos/machines, likewise
#   hosts        the tests of containers that are whole machines; ARGS: which files
#   time_hosts   scripts/bench/setup/hosts.ts; ARGS: its options
#   time_compose scripts/bench/setup/compose.ts, likewise
#   adoption     the tests that adopt a running Patroni cluster; ARGS: which files
#   time_adoption  scripts/bench/setup/adoption.ts; ARGS: its options
#   postgres N   test/**/*.real.test.ts with PostgreSQL N, of the first Debian that has it (also: postgresN);
#                ARGS: which files
#   --no-tutorial  the task tests without the tutorial, its image and the .deb
#   --debian N   the release on the systemd machines: 13 (default) or 12; or unstable-MAJOR, Debian unstable with that
#                PostgreSQL, which may come from experimental
#   --buildkit   images made by BuildKit, and compose 2, both with Debian 13's programs; otherwise the legacy
#                builder, and what compose there is
#   --from COMMIT  the release that tutorial.release upgrades: d07aee3a (default), the first with init, or a later one
# Where no engine can run at all it says so and succeeds; with TENURE_TEST_REPORT=FOLDER/NAME the reason is in
# FOLDER/NAME.unavailable and results are in FOLDER/NAME.TASK. Installs what is missing from Debian
# (docker.io, debootstrap, docker-compose) and removes everything else that it made; with
# TENURE_CONTAINERS_CACHE=FOLDER its own engine's images stay there, and a second run starts from them.
set -eu
cd "$(dirname "$0")/../.."
. scripts/env/engine.sh
. scripts/env/stand-ins.sh
tasks=
buildkit=
no_tutorial=
postgres=
release=13
from=d07aee3aefd9e58bc4bd4c4e8aa6e677695a72e7
while [ $# -gt 0 ]; do
  case $1 in
    --from) from=${2:?--from needs a commit}; shift 2; continue ;;
    --buildkit) buildkit=--buildkit; shift; continue ;;
    --no-tutorial) no_tutorial=--no-tutorial; shift; continue ;;
    --debian) release=${2:?--debian needs 12, 13 or unstable-MAJOR}; shift 2; continue ;;
    tests | tutorial | bench | benchmark | chaos | hosts | time_hosts | time_compose | adoption | time_adoption) tasks="$tasks $1"; shift; continue ;;
    postgres) shift; postgres=postgres${1:-} ;;
    postgres[0-9]*) postgres=$1 ;;
    *) break ;;
  esac
  suite=$(debian_with "${postgres#postgres}") || exit 2
  tasks="$tasks $postgres"
  shift
done
case $tasks in
  '' | *postgres*postgres*) echo "usage: containers.sh [--buildkit] [--debian N] [--from COMMIT] [--no-tutorial] [tests | tutorial | bench | benchmark | chaos | hosts | time_hosts | time_compose | adoption | time_adoption] [postgres N] [ARGS FOR VITEST]" >&2; exit 2 ;;
esac
machine_postgres=
case $release in
  12) machine_suite=bookworm ;;
  13) machine_suite=trixie ;;
  unstable-[1-9][0-9]) machine_suite=sid machine_postgres=${release#unstable-} ;;
  *) echo "--debian: found \"$release\"; allowed: 12, 13, unstable-MAJOR" >&2; exit 2 ;;
esac
last=${tasks##* }
report=${TENURE_TEST_REPORT:-}
unset TENURE_TEST_REPORT
began=$(date +%s)
say() { echo "containers: $* ($(($(date +%s) - began)) s)" >&2; }

sh scripts/env/setup.sh
engine_keeper=
fetched=
cache=${TENURE_CONTAINERS_CACHE:-}
engine_work=${cache:-$(mktemp -d "${TMPDIR:-/tmp}/tenure-containers.XXXXXX")}
mkdir -p "$engine_work"
images=tenure-test-$$
[ -z "$cache" ] || images=tenure-test
cleanup() {
  trap '' INT TERM HUP
  [ -z "${machine:-}" ] || docker rm -f "$machine" > /dev/null 2>&1 || true
  if [ -n "${own:-}" ]; then
    engine_stop
  else
    for one in tenure etcd haproxy pgbouncer lab benchmark chaos patroni machine "$postgres" next previous docker-host two-versions; do docker rmi -f "$images/$one" > /dev/null 2>&1 || true; done
    for one in $fetched; do docker rmi "$one" > /dev/null 2>&1 || true; done
  fi
  [ -n "$cache" ] || rm -rf "$engine_work"
}
trap cleanup EXIT
trap 'exit 130' INT TERM HUP

own=
if ! docker info > /dev/null 2>&1; then
  if [ "$(id -u)" != 0 ] && sudo -n true 2> /dev/null; then
    say "starting again as root, for an engine of its own"
    [ -n "$cache" ] || rm -rf "$engine_work"
    exec sudo -n env PATH="$PATH" TENURE_TEST_REPORT="$report" TENURE_CONTAINERS_CACHE="$cache" \
      NODE_EXTRA_CA_CERTS="${NODE_EXTRA_CA_CERTS:-}" sh "$PWD/scripts/env/containers.sh" --debian "$release" --from "$from" $buildkit $no_tutorial $tasks "$@"
  fi
  why=$(engine_obstacle)
  if [ -n "$why" ]; then
    say "NOT RUN: Docker cannot run here: $why"
    [ -z "$report" ] || echo "$why" > "$report.unavailable"
    exit 0
  fi
  own=yes
fi

missing=
if [ -n "$own" ]; then
  command -v dockerd > /dev/null || missing="$missing docker.io"
  command -v debootstrap > /dev/null || missing="$missing debootstrap"
fi
docker compose version > /dev/null 2>&1 || command -v docker-compose > /dev/null || missing="$missing docker-compose"
if [ -n "$missing" ]; then
  say "installing from this machine's Debian repositories (they stay installed):$missing"
  sh scripts/env/system-packages.sh --install $missing
  command -v docker > /dev/null || sh scripts/env/system-packages.sh --install docker-cli # of its own from Debian 13 on
fi
compose=docker-compose
docker compose version > /dev/null 2>&1 && compose="docker compose"

# The legacy builder, which is the one that Debian 12 has: what it builds, BuildKit does too.
export DOCKER_BUILDKIT=0 COMPOSE_DOCKER_CLI_BUILD=0 DOCKER_CLI_HINTS=false
build() {
  target=$1
  shift
  docker build ${own:+--network=host} "$@" -t "$images/$target" . > "$engine_work/build-$target.log" 2>&1 || {
    tail -n 60 "$engine_work/build-$target.log" >&2
    say "building $target FAILED"
    return 1
  }
  say "built $target"
}
# debian_image SUITE: sets $debian to the public image, or to what stands in for it.
debian_image() {
  if [ -n "$own" ]; then
    debian=$images/$1
    docker image inspect "$debian" > /dev/null 2>&1 && return
    stand_in_debian "$debian" "$1"
    say "made a stand-in for the public image of Debian's $1"
  else
    debian=debian:$1-slim
    docker image inspect "$debian" > /dev/null 2>&1 || fetched="$fetched $debian"
  fi
}
image() { build "$1" --build-arg DEBIAN="$debian" --build-arg NODE="$node" --target "$1"; }
our_images() {
  debian_image trixie
  if [ -n "$own" ]; then
    node=$images/node
    docker image inspect "$node" > /dev/null 2>&1 || stand_in_node "$node" "$debian"
  else
    node=node:24-trixie-slim
    docker image inspect "$node" > /dev/null 2>&1 || fetched="$fetched $node"
  fi
  if [ -n "$buildkit" ]; then
    . scripts/env/newer-docker.sh
    newer_docker "$debian"
    compose="docker compose"
    say "building with $(docker buildx version), $(docker compose version)"
    builds=
    for one in etcd haproxy pgbouncer tenure; do
      image "$one" &
      builds="$builds $!"
    done
    for one in $builds; do wait "$one"; done
  else
    # This builder makes every stage before its target, and what another build has not ended is not in its cache.
    for one in etcd haproxy pgbouncer tenure; do image "$one"; done
  fi
}
# checkout COMMIT FOLDER
checkout() {
  rm -rf "$2"
  mkdir "$2"
  git -c safe.directory="$PWD" archive -o "$2.tar" "$1"
  tar -xf "$2.tar" -C "$2"
}
lab_image() { build lab --build-arg BASE="$images/tenure" -f test/e2e/containers/lab.Dockerfile; }

# The tutorial's .deb, built beside the images, and as the owner of the checkout if sudo started this.
packaging=
case $no_tutorial$tasks in
  --no-tutorial*) ;;
  *tests* | *tutorial* | *bench* | *chaos* | *adoption*)
    ${SUDO_USER:+sudo -u "$SUDO_USER" env PATH="$PATH"} npm run --silent package > "$engine_work/package.log" 2>&1 &
    packaging=$!
    ;;
esac

[ -z "$own" ] || engine_start shared
# Another PostgreSQL than the image's needs nothing of ours but the checkout.
lab=lab
if [ -n "$postgres" ] && [ "$suite" != trixie ]; then
  lab=$postgres
  debian_image "$suite"
  # Patroni too: its clusters change over with that PostgreSQL.
  build "$lab" --build-arg BASE="$debian" --build-arg ALSO="postgresql-${postgres#postgres} patroni python3-etcd" \
    -f test/e2e/containers/lab.Dockerfile
fi
case $tasks in
  *tests*) our_images; lab_image ;;
  *postgres*) [ "$lab" != lab ] || { our_images; lab_image; } ;;
esac
case $tasks in
  *time_compose*) our_images ;;
  *hosts*)
    our_images
    build docker-host --build-arg BASE="$debian" -f test/e2e/containers/docker-host.Dockerfile
    docker save "$images/tenure" > "$engine_work/tenure.tar"
    chmod a+r "$engine_work/tenure.tar"
    ;;
esac
case $tasks:$* in
  *' hosts'*: | *' hosts'*:-* | *' hosts'*:*manual*)
    build two-versions --build-arg BASE="$images/tenure" -f test/e2e/containers/two-versions.Dockerfile
    ;;
esac
# The last release whose Compose cluster was asynchronous.
case $tasks:$* in
  *tests*: | *tests*:-* | *tests*:*cluster* | *'tests '*:*)
    checkout 9ce8cb059bd32dd12858372caf087131afd17e4f "$engine_work/previous-image"
    (cd "$engine_work/previous-image" && build previous --build-arg DEBIAN="$debian" --build-arg NODE="$node")
    ;;
esac
deb=
rclone=
if [ -n "$packaging" ]; then
  rclone=$(sh scripts/env/rclone.sh)
  debian_image "$machine_suite"
  build machine --build-arg BASE="$debian" --build-arg POSTGRES="$machine_postgres" -f test/e2e/containers/machine.Dockerfile
  case $tasks in
    *benchmark*) build benchmark --build-arg BASE="$images/machine" -f scripts/bench/tutorial/machine.Dockerfile ;;
    *adoption*) build patroni --build-arg BASE="$images/machine" -f test/e2e/containers/patroni.Dockerfile ;;
    *chaos*) build chaos --build-arg BASE="$images/machine" -f scripts/chaos/machines/machine.Dockerfile ;;
  esac
  wait "$packaging" || { cat "$engine_work/package.log" >&2; exit 1; }
  deb=$PWD/$(tail -n 1 "$engine_work/package.log")
  say "built ${deb##*/}"
fi
# The release from which tutorial.release and tutorial.system upgrade.
previous_deb=
case $no_tutorial$tasks:$* in
  --no-tutorial*) ;;
  *tests*:* | *tutorial: | *tutorial:-* | *tutorial:*release* | *tutorial:*system*)
    previous=$engine_work/previous
    checkout "$from" "$previous"
    (cd "$previous" && npm run --silent --prefer-offline package) > "$previous.log" 2>&1 || { cat "$previous.log" >&2; exit 1; }
    previous_deb=$previous/$(tail -n 1 "$previous.log")
    say "built the earlier release's ${previous_deb##*/}"
    ;;
esac
if [ -n "$own" ]; then
  # From here on, nothing that runs in a container reaches anything outside of this machine.
  engine_stop
  engine_start apart
  # What a run that was killed has left in the cache.
  left=$(docker ps -aq)
  [ -z "$left" ] || docker rm -fv $left > /dev/null
  docker network prune -f > /dev/null
fi

# Runs a command where it reaches the containers, with the names of the images in its environment.
beside_containers() {
  [ -z "$own" ] || set -- nsenter --net="/proc/$engine_pid/ns/net" "$@"
  env TENURE_IMAGE="$images/tenure" ETCD_IMAGE="$images/etcd" HAPROXY_IMAGE="$images/haproxy" PGBOUNCER_IMAGE="$images/pgbouncer" \
    TENURE_TEST_NEXT="$images/next" TENURE_TEST_LAB="$images/lab" TENURE_TEST_BASE="$debian" TENURE_TEST_COMPOSE="$compose" \
    TENURE_TEST_MACHINE="$images/machine" TENURE_TEST_DEB="$deb" TENURE_TEST_PREVIOUS_DEB="$previous_deb" TENURE_LAB_RCLONE="$rclone" \
    TENURE_TEST_DOCKER_HOST="$images/docker-host" TENURE_TEST_PATRONI="$images/patroni" TENURE_TEST_IMAGE_FILE="$engine_work/tenure.tar" \
    TENURE_TEST_TWO_VERSIONS="$images/two-versions" TENURE_TEST_PREVIOUS_IMAGE="$images/previous" TENURE_TEST_POSTGRES="$machine_postgres" TENURE_TEST_PREVIOUS_COMMIT="$from" \
    TESTCONTAINERS_RYUK_DISABLED=true TENURE_TEST_REPORT="${report:+$report.$task$try}" \
    PATH="$PWD/node_modules/.bin:$PATH" "$@"
}
run_vitest() { beside_containers vitest run --configLoader native --project containers "$@"; }
run_tests() { run_vitest --exclude='**/hosts.*' --exclude='**/adoption.*' ${no_tutorial:+--exclude='**/tutorial.*'} "$@"; }
run_hosts() {
  case ${1:--} in -*) set -- test/e2e/containers/hosts "$@" ;; esac
  run_vitest --no-file-parallelism "$@"
}
run_adoption() {
  case ${1:--} in -*) set -- test/e2e/containers/adoption "$@" ;; esac
  run_vitest --no-file-parallelism "$@"
}
run_time_adoption() { beside_containers node scripts/bench/setup/adoption.ts "$@"; }
run_time_hosts() { beside_containers node scripts/bench/setup/hosts.ts "$@"; }
run_time_compose() { beside_containers node scripts/bench/setup/compose.ts "$@"; }
run_tutorial() {
  case ${1:--} in -*) set -- test/e2e/containers/tutorial "$@" ;; esac
  run_tests --no-file-parallelism "$@"
}
run_bench() { beside_containers node scripts/bench/setup/main.ts "$@"; }
run_benchmark() { beside_containers env TENURE_TEST_MACHINE="$images/benchmark" node scripts/bench/tutorial/main.ts "$@"; }
run_chaos() { beside_containers env TENURE_TEST_MACHINE="$images/chaos" node scripts/chaos/machines/main.ts "$@"; }
# As root, so that unprivileged.sh can copy a checkout that others may not read.
machine=tenure-$postgres-$$
run_postgres() {
  docker run --rm --name "$machine" --init --network none --user root --shm-size 256m --tmpfs /tmp:exec --entrypoint sh \
    -v "$PWD:/checkout:ro" ${report:+-v "$(dirname "$report"):/report"} \
    ${report:+-e TENURE_TEST_REPORT="/report/$(basename "$report").$postgres$try"} -e CI=1 "$images/$lab" \
    /checkout/scripts/env/unprivileged.sh vitest run --configLoader native --project 'integration*' "$@"
}
# With a report, files whose failures are known to be harmless run once more (test/support/retries.ts).
run() {
  task=$1
  try=
  shift
  "run_${task%%[0-9]*}" "$@" && return 0
  [ -n "$report" ] && [ "$task" != chaos ] || return 1
  again=$(node .ci/results.mjs again "$report.$task")
  [ -n "$again" ] || return 1
  say "$task, once more:" $again
  try=.again
  "run_${task%%[0-9]*}" $again
}
status=0
# One after the other: side by side, on two processors, servers took more than a minute to start.
for task in $tasks; do
  say "$task"
  if [ "$task" = "$last" ]; then run "$task" "$@"; else run "$task"; fi || status=1
done
say "done"
exit "$status"
