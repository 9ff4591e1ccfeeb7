#!/bin/sh
# npm's prepare hook: builds dist/ for `npm pack` and for an installation from a git URL.
set -eu
cd -P "$(dirname "$0")/../.."
# Callers of `npm pack` read the tarball's name from its standard output.
exec >&2

# npm also runs this hook after `npm ci`, `npm install` and `npm link`. Only when it packs is this an absolute path.
case ${npm_package_resolved:-} in /*) ;; *) exit 0 ;; esac

case $PWD in */git-clone*) temporary_clone=yes ;; *) temporary_clone=no ;; esac

# For a git URL, npm runs `npm install` in a temporary clone. Under --global that command inherits the option: it
# installs no dependencies, and replaces the destination with a link to the clone, which npm then deletes.
# Restore the folder. Nothing was in it yet, because npm unpacks a package that has bundleDependencies before any of
# its dependencies; package.json bundles Node.js.
destination=${npm_config_global_prefix:-}/lib/node_modules/tenure
if [ "$temporary_clone" = yes ] && [ -L "$destination" ] && [ "$(readlink -f "$destination")" = "$PWD" ]; then
  rm "$destination"
  mkdir "$destination"
fi

# These describe the outer npm command, and must not reach the one that installs the build tools.
unset npm_package_resolved npm_config_global npm_config_location npm_config_prefix npm_config_dry_run \
  npm_config_omit npm_config_production npm_config_package_lock npm_config_install_strategy \
  npm_config_allow_scripts NODE_ENV

current=$temporary_clone
if [ ! -d node_modules ]; then
  # Enough for a build, and quicker than setup.sh, which may unpack Node.js three times.
  npm ci --ignore-scripts --loglevel=error
  ln -sf "../node-linux-$(node -p process.arch)/bin/node" node_modules/.bin/node
  current=yes
fi
# Under a Node.js that is too old for Rolldown, npm leaves out its native binding; setup.sh handles that.
if [ "$current" = yes ] && node_modules/.bin/node -e 'import("rolldown")' 2> /dev/null; then
  sh scripts/build/build.sh --no-setup
else
  sh scripts/build/build.sh
fi
# The documented path for building the image from an installed package.
cp Dockerfile deploy/helm/Dockerfile
# The C headers of the bundled Node.js: thousands of files that nothing uses, and that `files` cannot leave out.
rm -rf node_modules/node-linux-*/include
