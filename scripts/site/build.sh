#!/bin/sh
# Builds the manual as a static site in site/. Arguments go to `vitepress build`, such as --base /tenure/.
# The generator is installed in .tools/site, once per lock file, where git, the linter and the tests do not look.
set -eu
cd "$(dirname "$0")/../.."
sh scripts/env/setup.sh
export PATH="$PWD/node_modules/.bin:$PATH"
work=.tools/site

want=$(cksum < scripts/site/package-lock.json)
if [ "$(cat $work/node_modules/.tenure-setup 2> /dev/null || true)" != "$want" ]; then
  echo "docs:site: installing VitePress into $work" >&2
  mkdir -p $work
  cp .npmrc scripts/site/package.json scripts/site/package-lock.json $work
  (cd $work && npm ci --ignore-scripts --loglevel=error)
  printf '%s' "$want" > $work/node_modules/.tenure-setup
fi

# VitePress resolves its packages from the folder of the pages, so the pages are copied below it.
rm -rf $work/pages site
mkdir -p $work/pages
cp -R scripts/site/vitepress $work/pages/.vitepress
cp -R README.md CHANGELOG.md SECURITY.md docs $work/pages
rm -r $work/pages/docs/contributing
node $work/pages/.vitepress/prepare.mjs . $work/pages
$work/node_modules/.bin/vitepress build $work/pages --outDir "$PWD/site" "$@"
echo "docs:site: built site/; to read it: python3 -m http.server --bind 127.0.0.1 --directory site"
