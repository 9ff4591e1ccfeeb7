#!/bin/sh
# npm run test:release [-- PART...]: tests the files in dist/release, which `npm run release` has built.
#   files   their contents, and that a second build of HEAD gives the same bytes
#   rpm     the .rpm on systemd machines with RHEL's layout
#   arm64   the arm64 .deb on systemd machines, under QEMU
# The last two need root on x64, and use a Docker engine of their own. TENURE_CONTAINERS_CACHE=FOLDER keeps its images.
# arm64 registers QEMU with this machine's binfmt_misc until it ends, unless the system has done so.
set -eu
cd "$(dirname "$0")/../.."
. scripts/env/engine.sh
. scripts/env/stand-ins.sh
fail() { echo "test:release: $*" >&2; exit 1; }
[ $# -gt 0 ] || set -- files rpm arm64
for part; do
  case $part in
    files) ;;
    rpm | arm64)
      [ "$(id -u) $(uname -m)" = '0 x86_64' ] || fail "$part needs root on x64"
      [ -z "$(engine_obstacle)" ] || fail "Docker cannot run here: $(engine_obstacle)"
      ;;
    *) echo "test:release: found \"$part\"; allowed: files, rpm, arm64" >&2; exit 2 ;;
  esac
done
[ -f dist/release/SHA256SUMS ] || fail "dist/release is missing; run 'npm run release' first"
sh scripts/env/setup.sh
export PATH="$PWD/node_modules/.bin:$PATH" DOCKER_BUILDKIT=0

work=$(mktemp -d "${TMPDIR:-/tmp}/tenure-release-test.XXXXXX")
engine_work=${TENURE_CONTAINERS_CACHE:-$work}
binfmt=$work/binfmt
cleanup() {
  trap '' INT TERM HUP
  engine_stop
  [ ! -e "$binfmt/tenure-$$" ] || echo -1 > "$binfmt/tenure-$$"
  [ ! -e "$binfmt/register" ] || umount "$binfmt"
  rm -rf "$work"
}
trap cleanup EXIT
trap 'exit 130' INT TERM HUP

# The kernel looks for the emulator in the container that starts the program.
register_qemu() {
  mkdir -p "$binfmt"
  mount -t binfmt_misc binfmt_misc "$binfmt"
  [ ! -e "$binfmt/qemu-aarch64" ] || return 0
  # From byte 16 of the ELF header: an executable (2) or a shared object (3) for AArch64 (0xb7), of version 1.
  printf ':tenure-%s:M:16:%s:%s:/usr/bin/qemu-aarch64:' $$ '\x02\x00\xb7\x00\x01\x00' '\xfe\xff\xff\xff\xff\xff' > "$binfmt/register"
}

# build IMAGE BASE DOCKERFILE
build() {
  echo "test:release: building the image $1" >&2
  docker build --network=host --build-arg BASE="tenure-test/$2" -t "tenure-test/$1" -f "$3" "${3%/*}" > "$work/build.log" 2>&1 ||
    { tail -n 60 "$work/build.log" >&2; exit 1; }
}

# prepare_machines PART: builds its image, and leaves an engine running whose network has no way out.
prepare_machines() {
  command -v dockerd > /dev/null || sh scripts/env/system-packages.sh --install docker.io
  command -v docker > /dev/null || sh scripts/env/system-packages.sh --install docker-cli
  command -v debootstrap > /dev/null || sh scripts/env/system-packages.sh --install debootstrap
  mkdir -p "$engine_work"
  engine_start shared
  docker image inspect tenure-test/trixie > /dev/null 2>&1 || stand_in_debian tenure-test/trixie trixie
  build machine trixie test/e2e/containers/machine.Dockerfile
  build "$1" machine "test/e2e/release/$1.Dockerfile"
  engine_stop
  engine_start apart
  # What a run that was killed has left in the cache.
  docker container prune -f > /dev/null
  docker network prune -f > /dev/null
}

status=0
for part; do
  [ "$part" = files ] || prepare_machines "$part"
  [ "$part" != arm64 ] || register_qemu
  ${engine_pid:+nsenter "--net=/proc/$engine_pid/ns/net"} \
    vitest run --configLoader native --project release --reporter=verbose "test/e2e/release/$part." || status=1
  engine_stop
done
exit "$status"
