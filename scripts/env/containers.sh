#!/bin/sh
# containers.sh TASK... [ARGS]: builds the images and tests them, in a Docker engine of its own (as root, or by
# sudo without a password) or in the one that answers. ARGS go to vitest in the last task.
#   tests        test/e2e/containers: the images, docker-compose.yml, the systemd unit, the tutorial
#   tutorial     only the tests on systemd machines, which need one image and the .deb; ARGS: which files
#   hosts        the tests of containers that are whole machines; ARGS: which files
#   adoption     the tests that adopt a running Patroni cluster; ARGS: which files
#   applications Redmine, a job queue and pg_recvlogical on the tutorial's cluster
#   sites        the journey of two sites
#   ansible      the example playbook, with Debian's Ansible
#   os           the move of a cluster from Debian 12 to 13
#   postgres N   test/**/*.real.test.ts with PostgreSQL N, of the first Debian that has it (also: postgresN);
#                ARGS: which files
#   run IMAGES FILE   a Node.js script beside the containers; ARGS: its options. IMAGES is machine, benchmark, chaos
#                or patroni (systemd machines, with the .deb), hosts or compose.
#   --no-tutorial  the task tests without the tutorial, its image and the .deb
#   --debian N   the release on the systemd machines: 13 (default) or 12; or unstable-MAJOR, Debian unstable with that
#                PostgreSQL, which may come from experimental. For adoption also 12-MAJOR, with conda-forge's PostgreSQL.
#   --buildkit   images made by BuildKit, and compose 2, both with Debian 13's programs; otherwise the legacy
#                builder, and what compose there is
#   --from COMMIT  the release that tutorial.release upgrades. The default is the previous one.
# Where no engine can run at all it says so and succeeds; with TENURE_TEST_REPORT=FILE the reason is in
# FILE.unavailable. Installs what is missing from Debian
# (docker.io, debootstrap, docker-compose). Images and packages stay in a cache: see cache.sh and images.sh.
set -eu
cd "$(dirname "$0")/../.."
. scripts/env/images.sh
usage() {
  echo "usage: containers.sh [--buildkit] [--debian N] [--from COMMIT] [--no-tutorial] [tests | tutorial | hosts | adoption | applications | sites | ansible | os] [postgres N] [ARGS FOR VITEST]
       containers.sh [--buildkit] [--debian N] run machine|benchmark|chaos|patroni|hosts|compose FILE [ARGS]" >&2
  exit 2
}
tasks= buildkit= no_tutorial= postgres= script_images=
debian_release=13
from=bb2eae796d98716e0d5c049dfafe9977e68e4247
while [ $# -gt 0 ]; do
  case $1 in
    --from) from=${2:?--from needs a commit}; shift 2; continue ;;
    --buildkit) buildkit=--buildkit; shift; continue ;;
    --no-tutorial) no_tutorial=--no-tutorial; shift; continue ;;
    --debian) debian_release=${2:?--debian needs 12, 13 or unstable-MAJOR}; shift 2; continue ;;
    tests | tutorial | hosts | adoption | applications | sites | ansible | os) tasks="$tasks $1"; shift; continue ;;
    run)
      case ${2:-} in machine | benchmark | chaos | patroni | hosts | compose) ;; *) usage ;; esac
      [ -z "$tasks" ] && [ -f "${3:-}" ] || usage
      tasks=run script_images=$2
      shift 2
      break ;;
    postgres) shift; postgres=postgres${1:-} ;;
    postgres[0-9]*) postgres=$1 ;;
    *) break ;;
  esac
  suite=$(debian_with "${postgres#postgres}") || exit 2
  tasks="$tasks $postgres"
  shift
done
case $tasks in '' | *postgres*postgres*) usage ;; esac
machine_postgres= conda_postgres=
case $debian_release in
  12) machine_suite=bookworm ;;
  13) machine_suite=trixie ;;
  12-[1-9][0-9]) machine_suite=bookworm conda_postgres=${debian_release#12-} ;;
  unstable-[1-9][0-9]) machine_suite=sid machine_postgres=${debian_release#unstable-} ;;
  *) echo "--debian: found \"$debian_release\"; allowed: 12, 13, 12-MAJOR, unstable-MAJOR" >&2; exit 2 ;;
esac
[ -z "$conda_postgres" ] || [ "$tasks" = ' adoption' ] || { echo "--debian $debian_release is only for the task adoption" >&2; exit 2; }
report=${TENURE_TEST_REPORT:-}
unset TENURE_TEST_REPORT

sh scripts/env/setup.sh
own=
if ! docker info > /dev/null 2>&1; then
  if [ "$(id -u)" != 0 ] && sudo -n true 2> /dev/null; then
    say "starting again as root, for an engine of its own"
    exec sudo -n env PATH="$PATH" TENURE_TEST_REPORT="$report" TENURE_CONTAINERS_CACHE="${TENURE_CONTAINERS_CACHE:-}" \
      NODE_EXTRA_CA_CERTS="${NODE_EXTRA_CA_CERTS:-}" sh "$PWD/scripts/env/containers.sh" --debian "$debian_release" --from "$from" \
      $buildkit $no_tutorial $tasks $script_images "$@"
  fi
  why=$(engine_obstacle)
  if [ -n "$why" ]; then
    say "NOT RUN: Docker cannot run here: $why"
    [ -z "$report" ] || echo "$why" > "$report.unavailable"
    exit 0
  fi
  own=yes
fi
container=tenure-$postgres-$$
cleanup() {
  trap '' INT TERM HUP
  [ -z "$postgres" ] || docker rm -f "$container" > /dev/null 2>&1 || true
  engine_stop
}
trap cleanup EXIT
trap 'exit 130' INT TERM HUP
open_images
compose=docker-compose
if docker compose version > /dev/null 2>&1; then
  compose="docker compose"
elif ! command -v docker-compose > /dev/null; then
  say "installing from this machine's Debian repositories (it stays installed): docker-compose"
  sh scripts/env/system-packages.sh --install docker-compose
  if docker compose version > /dev/null 2>&1; then compose="docker compose"; fi
fi

# prepare_NAME builds what the task or the IMAGES of that name may need.
here=test/e2e/containers
deb= previous_deb= previous_tree= rclone= image_file= machine=machine lab=lab
prepare_compose() {
  base_images
  if [ -n "$buildkit" ]; then
    . scripts/env/newer-docker.sh
    newer_docker "$debian"
    compose="docker compose"
    say "building with $(docker buildx version), $(docker compose version)"
  fi
  for one in etcd haproxy pgbouncer; do product_image "$one" '' 'Dockerfile deploy/containers' --target "$one" .; done
  # Without a name, the stage with npm's packages would be pruned.
  for one in build tenure; do product_image "$one" '' "$image_inputs" --target "$one" .; done
}
prepare_hosts() {
  prepare_compose
  image_on trixie docker-host $here/docker-host.Dockerfile
  cached image-file "$(image_id tenure-test/tenure)" '' save_image
  image_file=$entry/tenure.tar
}
save_image() { docker save tenure-test/tenure:latest > "$1/tenure.tar"; }
prepare_machine() {
  checkout_deb
  rclone=$(sh scripts/env/rclone.sh)
  machine_image "$machine_suite" "$machine_postgres"
}
prepare_benchmark() { prepare_machine; machine=benchmark; image_on machine benchmark scripts/bench/tutorial/machine.Dockerfile; }
prepare_chaos() { prepare_machine; machine=chaos; image_on machine chaos scripts/chaos/machines/machine.Dockerfile; }
prepare_patroni() { prepare_machine; image_on machine patroni $here/patroni.Dockerfile; }
prepare_adoption() {
  prepare_patroni
  [ -n "$conda_postgres" ] || return 0
  bin=$(sh scripts/env/conda-postgres.sh "$conda_postgres")
  cached_image patroni-conda "$(image_id tenure-test/patroni) $("$bin/postgres" -V)" $here/conda-postgres.Dockerfile \
    docker_build --build-arg BASE=tenure-test/patroni --build-arg MAJOR="$conda_postgres" --build-arg PREFIX="${bin%/bin}" \
    -f $here/conda-postgres.Dockerfile "${bin%/bin}" -t
}
prepare_applications() {
  prepare_machine
  base_images
  machine=applications
  image_on machine applications $here/applications.Dockerfile --build-arg NODE="$node" --build-arg NEWER="$(debian_with 18)"
}
prepare_sites() { prepare_machine; }
prepare_ansible() { prepare_machine; machine=ansible; image_on machine ansible $here/ansible.Dockerfile; }
prepare_os() {
  checkout_deb
  for one in bookworm trixie; do
    machine_image "$one"
    image_on machine "os-$one" $here/os.Dockerfile
  done
  machine=os-bookworm
}
prepare_run() { "prepare_$script_images"; }
prepare_tutorial() {
  prepare_machine
  earlier_release "$from"
  previous_deb=$(echo "$release"/dist/packages/*.deb)
}
prepare_tests() {
  [ -n "$no_tutorial" ] || prepare_tutorial
  prepare_compose
  for one in lab two-versions; do image_on_tenure $one $here/$one.Dockerfile; done
  # The last release whose Compose cluster had no TLS.
  earlier_release bb2eae796d98716e0d5c049dfafe9977e68e4247
  previous_tree=$release
  product_image previous "$commit $earlier_args" '' $earlier_args "$release"
}
prepare_postgres() {
  if [ "$suite" = trixie ]; then
    prepare_compose
    image_on_tenure lab $here/lab.Dockerfile
  else
    # Patroni too: its clusters change over with that PostgreSQL.
    lab=$postgres
    debian_image "$suite"
    image_on "$suite" "$lab" $here/lab.Dockerfile --build-arg ALSO="postgresql-${postgres#postgres} patroni python3-etcd"
  fi
}

# Runs a command where it reaches the containers, with the names of the images in its environment.
images=tenure-test
beside_containers() {
  [ -z "$own" ] || set -- nsenter --net="/proc/$engine_pid/ns/net" "$@"
  env TENURE_IMAGE="$images/tenure" ETCD_IMAGE="$images/etcd" HAPROXY_IMAGE="$images/haproxy" PGBOUNCER_IMAGE="$images/pgbouncer" \
    TENURE_TEST_LAB="$images/lab" TENURE_TEST_BASE="$images/trixie" TENURE_TEST_COMPOSE="$compose" \
    TENURE_TEST_MACHINE="$images/$machine" TENURE_TEST_NEWER_MACHINE="$images/os-trixie" TENURE_TEST_DEB="$deb" TENURE_TEST_PREVIOUS_DEB="$previous_deb" TENURE_LAB_RCLONE="$rclone" \
    TENURE_TEST_DOCKER_HOST="$images/docker-host" TENURE_TEST_PATRONI="$images/patroni${conda_postgres:+-conda}" TENURE_TEST_IMAGE_FILE="$image_file" \
    TENURE_TEST_TWO_VERSIONS="$images/two-versions" TENURE_TEST_PREVIOUS_IMAGE="$images/previous" TENURE_TEST_PREVIOUS_TREE="$previous_tree" TENURE_TEST_POSTGRES="$machine_postgres" TENURE_TEST_PREVIOUS_COMMIT="$from" \
    TESTCONTAINERS_RYUK_DISABLED=true TENURE_TEST_REPORT="$report" \
    PATH="$PWD/node_modules/.bin:$PATH" "$@" 9<&-
}
run_vitest() { beside_containers vitest run --configLoader native --project containers "$@"; }
run_tests() { run_vitest --exclude='**/hosts.*' --exclude='**/adoption.*' --exclude='**/applications.*' --exclude='**/ansible.*' --exclude='**/os.*' --exclude='**/*sites.*' ${no_tutorial:+--exclude='**/tutorial.*'} "$@"; }
# The given files, or else those named like the task.
run_files() {
  case ${1:--} in -*) set -- "$here/$task" "$@" ;; esac
  run_vitest --no-file-parallelism "$@"
}
# As root, so that unprivileged.sh can copy a checkout that others may not read.
run_postgres() {
  docker run --rm --name "$container" --init --network none --user root --shm-size 256m --tmpfs /tmp:exec --entrypoint sh \
    -v "$PWD:/checkout:ro" ${report:+-v "$(dirname "$report"):/report"} \
    ${report:+-e TENURE_TEST_REPORT="/report/$(basename "$report")"} -e CI=1 "$images/$lab" \
    /checkout/scripts/env/unprivileged.sh vitest run --configLoader native --project 'integration*' "$@"
}
run() {
  case $task in
    run) beside_containers node "$@" ;;
    tests) run_tests "$@" ;;
    postgres*) run_postgres "$@" ;;
    *) run_files "$@" ;;
  esac
}

for task in $tasks; do "prepare_${task%%[0-9]*}"; done
use_network apart
report_programs "$report"
# Benchmarks and fault runs take the machine as it is.
[ -z "$own" ] || [ "$tasks" = run ] || engine_favor
status=0
# One after the other: side by side, on two processors, servers took more than a minute to start.
for task in $tasks; do
  say "$task"
  if [ "$task" = "${tasks##* }" ]; then run "$@"; else run; fi || status=1
done
say "done"
exit "$status"
