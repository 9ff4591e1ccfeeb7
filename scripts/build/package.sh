#!/bin/sh
# npm run package: writes the npm tarballs of tenure and tenure-client, and a .deb, to dist/packages.
# The tarball of tenure and the .deb contain Node.js for this machine's architecture. DEBFULLNAME and DEBEMAIL name its maintainer.
#   --deb   only the .deb, which is much quicker
set -eu
cd "$(dirname "$0")/../.."
command -v dpkg-deb > /dev/null || { echo "package: dpkg-deb is not installed; 'npm pack' builds the tarball alone" >&2; exit 1; }
umask 022
out=dist/packages
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

source=. destination=$PWD/$out
if [ "${1:-}" = --deb ]; then
  # npm spends most of its time compressing Node.js, so it packs a built copy of the checkout that has none.
  source=$work/source destination=$work
  npm_package_resolved=$PWD sh scripts/build/prepare.sh
  mkdir "$source"
  tar -c --anchored --exclude=./node_modules --exclude='./.[gt]*' --exclude=./$out --exclude=./dist/release . | tar -x -C "$source"
  : > "$source/scripts/build/prepare.sh"
fi
tarball=$(cd "$source" && npm pack --ignore-scripts=false --loglevel=error --pack-destination "$destination" | tail -n 1)
[ -f "$destination/$tarball" ] || { echo "package: npm pack failed" >&2; exit 1; }
if [ "$source" = . ]; then
  echo "$out/$tarball"
  node scripts/build/client-package.mjs "$out"
fi

runtime=node_modules/node-linux-$(node -p process.arch)
[ -x "$runtime/bin/node" ] || { echo "package: $runtime is missing; the .deb needs amd64 or arm64 and npm's optional dependencies" >&2; exit 1; }
tar -xzf "$destination/$tarball" -C "$work" --exclude=package/node_modules
. scripts/build/packagers.sh
build_deb "$work/package" "$runtime" "$out"
