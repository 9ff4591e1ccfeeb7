#!/bin/sh
# npm run package: writes the npm tarballs of tenure and tenure-client, and a .deb, to dist/packages.
# The tarball of tenure and the .deb contain Node.js for this machine's architecture. DEBFULLNAME and DEBEMAIL name its maintainer.
set -eu
cd "$(dirname "$0")/../.."
command -v dpkg-deb > /dev/null || { echo "package: dpkg-deb is not installed; 'npm pack' builds the tarball alone" >&2; exit 1; }
umask 022
out=dist/packages
mkdir -p "$out"
tarball=$out/$(npm pack --ignore-scripts=false --loglevel=error --pack-destination "$out" | tail -n 1)
[ -f "$tarball" ] || { echo "package: npm pack failed" >&2; exit 1; }
client=$(node scripts/build/client-package.mjs "$out")

runtime=node_modules/node-linux-$(node -p process.arch)
[ -x "$runtime/bin/node" ] || { echo "package: $runtime is missing; the .deb needs amd64 or arm64 and npm's optional dependencies" >&2; exit 1; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
tar -xzf "$tarball" -C "$work" --exclude=package/node_modules
. scripts/build/packagers.sh
printf '%s\n' "$tarball" "$client"
build_deb "$work/package" "$runtime" "$out"
