#!/bin/sh
# npm run release [-- FOLDER]: builds the files of a release from the commit HEAD, into dist/release or a new FOLDER.
# It publishes nothing. With the same versions of dpkg, rpm, tar and gzip, a commit always gives the same files.
set -eu
fail() { echo "release: $*" >&2; exit 1; }
case $#:${1:-} in 0: | 1:[!-]*) ;; *) echo "usage: npm run release [-- FOLDER]" >&2; exit 2 ;; esac
out=${1:+$(realpath -m "$1")}
[ -z "$out" ] || [ ! -e "$out" ] || fail "$out already exists; name a new folder"
cd "$(dirname "$0")/../.."
default=$PWD/dist/release
out=${out:-$default}
for pair in git:git dpkg-deb:dpkg rpmbuild:rpm; do
  command -v "${pair%:*}" > /dev/null || fail "${pair%:*} is not installed: apt install ${pair#*:}"
done
[ -e .git ] || fail "$PWD is not a git checkout; 'npm run package' needs none"
commit=$(git rev-parse HEAD)
[ -z "$(git status --porcelain)" ] || echo "release: building $commit, without the uncommitted changes" >&2
sh scripts/env/setup.sh >&2

SOURCE_DATE_EPOCH=$(git log -1 --no-show-signature --format=%ct)
export SOURCE_DATE_EPOCH LC_ALL=C TZ=UTC PATH="$PWD/node_modules/node/bin:$PATH" npm_config_prefer_offline=true
umask 022
work=$(mktemp -d "${TMPDIR:-/tmp}/tenure-release.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP
files=$work/files
package=$work/package
mkdir "$work/source" "$files"
git -c tar.umask=022 archive -o "$work/source.tar" "$commit"
cd "$work/source"
tar -xf ../source.tar --touch --no-same-owner
. scripts/build/packagers.sh
version=$(node -p 'require("./package.json").version')

# archive FILE PARENT FOLDER: unlike `helm package`, it records nothing of the time or the machine.
archive() {
  tar -cf "$1" -I 'gzip -n' --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner \
    --mode=u+w,go-w,a+rX,g-s -C "$2" "$3"
}

# fetch_runtime ARCH: unpacks the lockfile's Node.js into $runtime.
fetch_runtime() {
  name=node-linux-$1
  runtime=$work/$name
  locked() { node -p "require('./package-lock.json').packages['node_modules/$name'].$1"; }
  tarball=$work/$(npm pack --loglevel=error --pack-destination "$work" "$name@$(locked version)")
  [ "sha512-$(openssl dgst -sha512 -binary "$tarball" | base64 -w 0)" = "$(locked integrity)" ] ||
    fail "$name does not have the checksum in package-lock.json"
  mkdir "$runtime"
  tar -xzf "$tarball" -C "$runtime" --strip-components=1 --no-same-owner package/bin/node package/LICENSE package/package.json
  rm "$tarball"
}

for line in "version: $version" "appVersion: $version"; do
  grep -qxF "$line" deploy/helm/tenure/Chart.yaml || fail "Chart.yaml lacks \"$line\", the version in package.json"
done
echo "release: building Tenure $version" >&2
npm pack --ignore-scripts=false --loglevel=error --pack-destination "$work" > "$work/pack.log" 2>&1 || { cat "$work/pack.log" >&2; exit 1; }
tar -xzf "$work/tenure-$version.tgz" -C "$work" --no-same-owner --exclude=package/node_modules --exclude='*.compiled'
# A build's folder has a random name. The commit's also keeps an installed code cache from meeting another release's script.
random=$(basename "$package"/dist/build-*)
fixed=$(printf 'build-%.12s' "$commit")
mv "$package/dist/$random" "$package/dist/$fixed"
sed -i "s/'$random'/'$fixed'/" "$package"/dist/*.js
reported=$("$package/bin/tenure" --version)
[ "${reported##* }" = "$version" ] || fail "the daemon reports \"$reported\", but package.json has $version"

node scripts/build/client-package.mjs "$files" > /dev/null
node scripts/build/bill-of-materials.ts "$package" "$commit" > "$files/tenure-$version.cdx.json"
archive "$files/tenure-chart-$version.tgz" deploy/helm tenure
for arch in x64 arm64; do
  echo "release: packaging for $arch" >&2
  fetch_runtime $arch
  build_deb "$package" "$runtime" "$files" > /dev/null
  build_rpm "$package" "$runtime" "$files" > /dev/null
  mkdir "$package/node_modules"
  mv "$runtime" "$package/node_modules/"
  archive "$files/tenure-$version-linux-$arch.tgz" "$work" package
  rm -r "$package/node_modules"
done
(cd "$files" && sha256sum tenure* > SHA256SUMS)

[ "$out" != "$default" ] || rm -rf "$out"
mkdir -p "$(dirname "$out")"
mv -T "$files" "$out"
printf '%s\n' "$out"/*
