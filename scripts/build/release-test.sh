#!/bin/sh
# npm run test:release [-- PART...]: tests the files in dist/release, which `npm run release` has built.
#   files   their contents, and that a second build of HEAD gives the same bytes
#   rpm     the .rpm on systemd machines with RHEL's layout
#   arm64   the arm64 .deb on systemd machines, under QEMU
# The last two need root on x64, and use a Docker engine of their own. Its images stay in the cache (scripts/env/cache.sh).
# arm64 registers QEMU with this machine's binfmt_misc until it ends, unless the system has done so.
set -eu
cd "$(dirname "$0")/../.."
. scripts/env/images.sh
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
export PATH="$PWD/node_modules/.bin:$PATH"

work=$(mktemp -d "${TMPDIR:-/tmp}/tenure-release-test.XXXXXX")
own=yes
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

# prepare_machines PART: builds its image, and leaves an engine running whose network has no way out.
prepare_machines() {
  [ -n "$engine_network" ] || open_images
  machine_image trixie
  image_on machine "$1" "test/e2e/release/$1.Dockerfile"
  use_network apart
  report_programs "${TENURE_TEST_REPORT:-}"
}

status=0
for part; do
  [ "$part" = files ] || prepare_machines "$part"
  [ "$part" != arm64 ] || register_qemu
  # The part files needs the npm registry.
  if [ "$part" = files ]; then enter=; else enter="nsenter --net=/proc/$engine_pid/ns/net"; fi
  $enter vitest run --configLoader native --project release "test/e2e/release/$part." 9<&- || status=1
done
exit "$status"
