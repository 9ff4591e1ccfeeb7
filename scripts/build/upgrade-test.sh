#!/bin/sh
# npm run test:upgrade [-- VITEST OPTIONS]: builds the earlier releases from git history, and runs test/e2e/upgrade
# with each of them and the working tree. Needs the npm registry.
set -eu
newest=d07aee3aefd9e58bc4bd4c4e8aa6e677695a72e7
older="c40c0db323789f1c4c9b12ab9f11d7641056be0a 1ed08814112c7ce2eb65b4e8cc599dde6699cd2f"
# Every share of CI has the newest release. Shares 1 and 4 add the first older one, and shares 2 and 5 the second.
share=${TENURE_MUTANT_SHARE:-1/1}
releases=$newest
number=0
for release in $older; do
  number=$((number + 1))
  if [ "$share" = 1/1 ] || [ $((${share%/*} % 3)) = $((number % 3)) ]; then
    releases="$releases $release"
  elif [ -n "${TENURE_TEST_REPORT:-}" ]; then
    printf 'SKIPPED the upgrade from %.8s: not in share %s\n' "$release" "$share" >> "$TENURE_TEST_REPORT.checks"
  fi
done
cd "$(dirname "$0")/../.."
for release in $releases; do
  git cat-file -e "$release^{commit}" 2> /dev/null || {
    echo "upgrade test: an earlier release, commit $release, is not in this checkout. In a shallow clone, run 'git fetch --unshallow'." >&2
    exit 1
  }
done
sh scripts/build/build.sh
sh scripts/env/system-packages.sh
umask 022
previous=$(mktemp -d "${TMPDIR:-/tmp}/tenure-previous.XXXXXX")
trap 'rm -rf "$previous"' EXIT
trap 'exit 130' INT TERM HUP
chmod 755 "$previous"
for release in $releases; do
  folder=$previous/$(printf %.8s "$release")
  mkdir "$folder"
  git archive "$release" | tar -xf - -C "$folder"
  # With the libraries of its own lockfile.
  (cd "$folder" && npm run --silent --prefer-offline build)
done

TENURE_TEST_PREVIOUS=$previous \
  sh scripts/env/unprivileged.sh vitest run --configLoader native --project install test/e2e/upgrade "$@"
