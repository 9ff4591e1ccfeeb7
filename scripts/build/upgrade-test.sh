#!/bin/sh
# npm run test:upgrade [-- VITEST OPTIONS]: builds the previous release from git history, and runs test/e2e/upgrade
# with it and the working tree. Needs the npm registry.
set -eu
release=c40c0db323789f1c4c9b12ab9f11d7641056be0a
cd "$(dirname "$0")/../.."
git cat-file -e "$release^{commit}" 2> /dev/null || {
  echo "upgrade test: the previous release, commit $release, is not in this checkout. In a shallow clone, run 'git fetch --unshallow'." >&2
  exit 1
}
sh scripts/build/build.sh
sh scripts/env/system-packages.sh
umask 022
previous=$(mktemp -d "${TMPDIR:-/tmp}/tenure-previous.XXXXXX")
trap 'rm -rf "$previous"' EXIT
trap 'exit 130' INT TERM HUP
chmod 755 "$previous"
git archive "$release" | tar -xf - -C "$previous"
# With the libraries of its own lockfile.
(cd "$previous" && npm run --silent --prefer-offline build)

TENURE_TEST_PREVIOUS=$previous \
  sh scripts/env/unprivileged.sh vitest run --configLoader native --project install test/e2e/upgrade "$@"
