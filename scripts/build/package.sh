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

# In Debian's ordering, a pre-release sorts before its release only with a tilde.
version=$(node -p 'require("./package.json").version.replace("-", "~")')
architecture=$(dpkg --print-architecture)
runtime=node_modules/node-linux-$(node -p process.arch)
[ -x "$runtime/bin/node" ] || { echo "package: $runtime is missing; the .deb needs amd64 or arm64 and npm's optional dependencies" >&2; exit 1; }

root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
trap 'exit 130' INT TERM
lib=$root/usr/lib/tenure
doc=$root/usr/share/doc/tenure
mkdir -p "$lib" "$doc/examples" "$root/usr/bin" "$root/etc/tenure" "$root/DEBIAN"
tar -xzf "$tarball" -C "$lib" --strip-components=1 --touch --exclude=package/node_modules
install -D "$runtime/bin/node" "$lib/node_modules/node/bin/node"
ln -s ../lib/tenure/bin/tenure ../lib/tenure/bin/tenurectl "$root/usr/bin/"
install -D -m 644 deploy/systemd/tenure@.service "$root/usr/lib/systemd/system/tenure@.service"
install -D -m 644 deploy/debian/etcd-state-directory.conf "$root/usr/lib/systemd/system/tenure-etcd.service.d/state-directory.conf"
mkdir -p "$root/usr/share/bash-completion/completions" "$root/usr/share/zsh/vendor-completions"
"$root/usr/bin/tenurectl" completion bash > "$root/usr/share/bash-completion/completions/tenurectl"
"$root/usr/bin/tenurectl" completion zsh > "$root/usr/share/zsh/vendor-completions/_tenurectl"
mv "$lib/README.md" "$lib/CHANGELOG.md" "$lib/docs" "$lib/deploy" "$doc/"
# init copies it, and a system may leave out /usr/share/doc.
install -D -m 644 deploy/haproxy/tenure.lua "$lib/deploy/haproxy/tenure.lua"
# $lib is the build context of the image.
cp -R "$doc/deploy/containers" "$lib/deploy/"
ln -s ../../../../lib/tenure/config.example.yaml "$doc/examples/"
# The README and the manual link to it here.
ln -s examples/config.example.yaml "$doc/"
{
  cat LICENSE
  printf '\nThe licences of the bundled libraries are in the *.LICENSES.txt files below /usr/lib/tenure/dist.\n\n'
  cat "$runtime/LICENSE"
} > "$doc/copyright"

install -D -m 644 deploy/debian/apt.conf "$root/etc/apt/apt.conf.d/02autoremove-tenure"
install -D -m 644 deploy/debian/needrestart.conf "$root/etc/needrestart/conf.d/tenure.conf"
(cd "$root" && find etc -type f -printf '/%p\n' > DEBIAN/conffiles)
install deploy/debian/postinst deploy/debian/prerm deploy/debian/postrm "$root/DEBIAN/"
{
  cat deploy/debian/control
  printf '%s: %s\n' Version "$version" Architecture "$architecture" \
    Maintainer "${DEBFULLNAME:-Local build} <${DEBEMAIL:-root@localhost}>" \
    Installed-Size "$(du -sk "$root/usr" | cut -f 1)"
} > "$root/DEBIAN/control"
(cd "$root" && find usr -type f -exec md5sum {} + > DEBIAN/md5sums)
chmod -R u+w,go-w,a+rX "$root"

deb=$out/tenure_${version}_$architecture.deb
# Node.js is over 100 MB, which is slow to compress with the default, xz.
dpkg-deb --root-owner-group -Zzstd -z3 --build "$root" "$deb" > /dev/null
printf '%s\n' "$tarball" "$client" "$deb"
