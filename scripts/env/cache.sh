# Sourced in the root of a checkout: the packages that tests need, each built once and kept by the hash of its inputs.
# TENURE_CONTAINERS_CACHE chooses the folder. Several checkouts may share it, also at the same time.

if [ "$(id -u)" = 0 ]; then cache=/var/cache/tenure-tests; else cache=${XDG_CACHE_HOME:-$HOME/.cache}/tenure/tests; fi
cache=$(realpath -m "${TENURE_CONTAINERS_CACHE:-$cache}")
# For each user, because a script may start again as root. Servers run as yet another user, who reads the entries.
cache_entries=$cache/built-by-$(id -un)
(umask 022 && mkdir -p "$cache_entries")
began=$(date +%s)
say() { echo "${0#*scripts/}: $* ($(($(date +%s) - began)) s)" >&2; }

# What the images are made of, and what the packages have besides.
image_inputs="Dockerfile .dockerignore $(sed -n 's/^!//p' .dockerignore)"
package_inputs="$image_inputs deploy scripts/env/setup.sh .gitignore LICENSE README.md"

# key_of TEXT FILES: a hash of TEXT and of the names, modes and contents of FILES, which may be folders.
key_of() {
  {
    echo "$1"
    [ -z "$2" ] || tar -c --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --hard-dereference \
      --exclude=deploy/helm/Dockerfile --exclude=deploy/containers/secrets $2 2>&1
  } | sha256sum | cut -c 1-16
}

# unchanged KEY TEXT FILES: a build whose inputs were edited meanwhile belongs to neither key.
unchanged() {
  [ "$(key_of "$2" "$3")" = "$1" ] || { say "the checkout changed during the build; run this again"; return 1; }
}

# expired FOLDER: its entries that were not used for two weeks, or are not among the twelve last used.
expired() {
  { ls -t "$1" | tail -n +13; find "$1" -mindepth 1 -maxdepth 1 -name '[!.]*' -mtime +13 -printf '%f\n'; } | sort -u
}

# cached KIND TEXT FILES COMMAND...: sets $entry to the folder that `COMMAND... FOLDER` has filled for these inputs.
# An entry appears, and disappears, by one rename. So a killed build leaves none, and of two builds the first stays.
cached() {
  entry_kind=$1 entry_text=$2 entry_files=$3
  shift 3
  entry_key=$(key_of "$entry_text" "$entry_files")
  entries=$cache_entries/$entry_kind
  entry=$entries/$entry_key
  touch -c "$entry"
  [ ! -d "$entry" ] || return 0

  mkdir -p "$entries"
  partial=$(mktemp -d "$entries/.partial-XXXXXX")
  chmod 755 "$entries" "$partial"
  # Not as a condition, in which the shell would go on after an error.
  set +e
  (set -e; umask 022; "$@" "$partial"; unchanged "$entry_key" "$entry_text" "$entry_files") > "$partial.log" 2>&1
  entry_status=$?
  set -e
  if [ "$entry_status" != 0 ]; then
    tail -n 60 "$partial.log" >&2
    rm -rf "$partial" "$partial.log"
    say "building $entry_kind FAILED"
    return 1
  fi
  touch "$partial"
  mv -T "$partial" "$entry" 2> /dev/null || [ -d "$entry" ]
  say "built $entry_kind"

  mkdir -p "$partial"
  for old in $(expired "$entries"); do mv "$entries/$old" "$partial/" 2> /dev/null || true; done
  rm -rf "$partial" "$partial.log"
  find "$entries" -maxdepth 1 -name '.partial-*' -mmin +120 -exec rm -rf {} + 2> /dev/null || true
}

# checkout_deb: sets $deb to the .deb of the working tree.
checkout_deb() {
  cached deb "$(uname -m)" "$package_inputs" build_checkout_deb
  deb=$(echo "$entry"/*.deb)
}
# As the owner of the checkout if sudo started this, because the build writes to dist.
build_checkout_deb() {
  built=$(${SUDO_USER:+sudo -u "$SUDO_USER" env PATH="$PATH"} npm run --silent package -- --deb | tail -n 1)
  cp "$built" "$1"
}

# snapshot FOLDER: commits the working tree to a new repository there.
snapshot() (
  git init -q "$1"
  export GIT_DIR="$1/.git" GIT_WORK_TREE=.
  git add --all
  git -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit -q -m 'Working tree'
)

# checkout_packages: sets $packages to a folder with tenure.tgz, tenure-client.tgz and tenure.deb, which
# `npm run package` has made in a clean copy of the working tree.
checkout_packages() {
  cached packages "$(uname -m) $(npm -v)" "$package_inputs" build_checkout_packages
  packages=$entry
}
build_checkout_packages() {
  snapshot "$1/copy"
  git -C "$1/copy" reset -q --hard
  # An earlier build, which must stay out of the packages.
  install -D /dev/null "$1/copy/dist/build-stale/lib/agent.cjs"
  (cd "$1/copy" && npm run --prefer-offline package)
  mv "$1"/copy/dist/packages/tenure-client-*.tgz "$1/tenure-client.tgz"
  mv "$1"/copy/dist/packages/*.tgz "$1/tenure.tgz"
  mv "$1"/copy/dist/packages/*.deb "$1/tenure.deb"
  rm -rf "$1/copy"
}

# earlier_release COMMIT: sets $release to its tree, built with the libraries of its own lockfile, and with its
# packages in dist/packages.
earlier_release() {
  commit=$(git -c safe.directory="$PWD" rev-parse -q --verify "$1^{commit}") || {
    say "an earlier release, commit $1, is not in this checkout. In a shallow clone, run 'git fetch --unshallow'."
    return 1
  }
  cached release "$commit $(uname -m)" '' build_earlier_release
  release=$entry
}
build_earlier_release() {
  git -c safe.directory="$PWD" archive "$commit" | tar -x -C "$1" --no-same-owner --no-same-permissions
  cd "$1"
  # The first release had no packages.
  if [ -f scripts/build/package.sh ]; then script=package; else script=build; fi
  npm run --silent --prefer-offline "$script"
}
