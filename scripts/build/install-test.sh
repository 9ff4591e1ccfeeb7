#!/bin/sh
# npm run test:install [-- VITEST OPTIONS]: packages a clean copy of the working tree, installs it in every supported
# way, and runs test/e2e/install on the results. Needs the npm registry.
# As root, the .deb is installed and purged afterwards. Without root, or where Tenure is installed, it is only unpacked.
set -eu
cd "$(dirname "$0")/../.."
. scripts/env/cache.sh
sh scripts/env/setup.sh
sh scripts/env/system-packages.sh zsh bash-completion
umask 022
work=$(mktemp -d "${TMPDIR:-/tmp}/tenure-install.XXXXXX")
chmod 755 "$work"
deb_root=$work/deb
cleanup() {
  wait
  [ "$deb_root" != / ] || dpkg --purge tenure > /dev/null || purge_failed=1
  rm -rf "$work"
  [ -z "${purge_failed:-}" ] || exit 1
}
trap cleanup EXIT
trap 'exit 130' INT TERM HUP

# Users have the machine's own Node.js, not the one that `npm run` puts first in PATH.
PATH=$(printf '%s\n' "$PATH" | tr : '\n' | grep -v '/node_modules/' | paste -sd :)
export npm_config_prefer_offline=true npm_config_audit=false npm_config_fund=false
tools="Node $(node -v), npm $(npm -v), $(uname -m)"
echo "install test: $tools"

# step FOLDER CMD...: runs CMD in $work/FOLDER, and shows its output only if it fails.
step() (
  folder=$work/$1
  shift
  echo "install test: $*"
  mkdir -p "$folder"
  cd "$folder"
  "$@" > "$folder.log" 2>&1 || { cat "$folder.log" >&2; exit 1; }
)
install_globally() { step "$1" npm install --global --prefix "$work/$1" "$2" ${3:+"$3"}; }
install_locally() {
  mkdir "$work/$1"
  echo '{"private": true}' > "$work/$1/package.json"
  step "$1" npm install "$2" ${3:+"$3"}
}
tenure_is_installed() {
  for path in /usr/lib/tenure /usr/bin/tenure /usr/bin/tenurectl /etc/tenure /usr/lib/systemd/system/tenure@.service; do
    [ ! -e "$path" ] || return 0
  done
  dpkg-query --status tenure > /dev/null 2>&1
}

# npm builds the package for each installation from git, so these are kept like packages.
install_from_git() {
  work=$1
  snapshot "$work/repository"
  install_globally git-global "git+file://$work/repository" &
  install_locally git-local "git+file://$work/repository"
  step git-local npm install
  wait $!
  rm -rf "$work/repository"
}
install_libraries() {
  work=$1
  cp -r test/e2e/install/libraries "$work/libraries"
  step libraries npm ci --ignore-scripts
}
(
  cached git-installations "$tools" "$package_inputs" install_from_git
  cp -a "$entry/git-global" "$entry/git-local" "$work"
) &
from_git=$!

checkout_packages
cp "$packages"/* "$work"
install_globally tarball-global "$work/tenure.tgz"
# 8.16.3 is the oldest pg that the client supports. An application's next `npm install` restores missing links.
install_locally tarball-local pg@8.16.3 --save-exact
step tarball-local npm install "$work/tenure.tgz"
step tarball-local npm install
install_locally client-alone "$work/tenure-client.tgz"
step client-alone npm install
install_locally client-old-pg pg@8.16.3 --save-exact
step client-old-pg npm install "$work/tenure-client.tgz" @types/pg@8.16.0
cached libraries "$tools" test/e2e/install/libraries install_libraries
cp -a "$entry/libraries" "$work"
step libraries npm install --ignore-scripts "$work/tenure-client.tgz"
install_locally tarball-no-scripts "$work/tenure.tgz" --ignore-scripts
if [ "$(id -u)" = 0 ] && ! tenure_is_installed; then
  deb_root=/
  step deb dpkg --install "$work/tenure.deb"
else
  step deb dpkg-deb --extract "$work/tenure.deb" .
fi
wait "$from_git"

TENURE_TEST_INSTALLS=$work TENURE_TEST_DEB_ROOT=$deb_root TENURE_TEST_SYSTEM_NODE=$(command -v node) \
  sh scripts/env/unprivileged.sh vitest run --configLoader native --project install test/e2e/install "$@"
