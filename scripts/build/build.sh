#!/bin/sh
# npm run build: dist/, which is src/ and its libraries in one script for each program. bin/tenure takes it as long as
# no source is newer. Each build has a folder of its own there. The scripts dist/*.js, which name it, come last
# and in one piece: a daemon always finds a whole build, and two builds at once do not disturb each other.
#   --no-setup   use node_modules as it is
set -eu
cd "$(dirname "$0")/../.."
[ "${1:-}" = --no-setup ] || sh scripts/env/setup.sh
mkdir -p dist
folder=$(mktemp -d dist/build-XXXXXX)
trap 'rm -rf "$folder"' EXIT
chmod 755 "$folder"
mkdir "$folder/ready"
# First, so that a source which changes from now on is newer.
for program in agent cli machine; do
  sed "s/'FOLDER'/'.'/" scripts/build/build.entry.mjs > "$folder/$program.js"
  sed "s/'FOLDER'/'${folder#dist/}'/" scripts/build/build.entry.mjs > "$folder/ready/$program.js"
done
BUILD_FOLDER=$folder node_modules/.bin/node node_modules/rolldown/bin/cli.mjs -c scripts/build/build.config.mjs --logLevel warn > /dev/null
node_modules/.bin/node scripts/build/client.mjs "$folder/client"
# etcd3 looks for it beside the folder of its sources, which is lib now.
mkdir "$folder/proto"
cp node_modules/etcd3/proto/*.proto "$folder/proto/"
bin/tenure-code-cache "$folder"
# Builds of long ago, but for those that programs start from until the next line. Others may remove the same.
for old in dist/build-*; do
  grep -qsF "'${old#dist/}'" dist/*.js || find "$old" -prune -mmin +60 -exec rm -rf {} + 2> /dev/null || true
done
# Outside the build's folder, where a daemon that runs from the sources or from an earlier build finds it too.
BUILD_FOLDER=$folder node_modules/.bin/node node_modules/rolldown/bin/cli.mjs -c scripts/build/build.dashboard.mjs --logLevel warn > /dev/null
install -d dist/dashboard
# Pages that the manual no longer has.
for old in dist/dashboard/*; do [ -e "$folder/dashboard/${old##*/}" ] || rm -f "$old"; done
mv -f "$folder"/dashboard/* dist/dashboard/
rmdir "$folder/dashboard"
# npm packs this build only.
printf '%s\n' '/packages' '/release' '/build-*' "!/${folder#dist/}" > "$folder/ready/.npmignore"
mv -f "$folder/ready/.npmignore" "$folder"/ready/* dist/
trap - EXIT
rm -r "$folder/ready" "$folder"/*.js
