# Sourced: apt for other suites of Debian than this machine's. It works in $prefix/apt, and installs nothing.

suite_apt() {
  apt-get -qq -o Dir::Etc::SourceList="$prefix/apt/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State="$prefix/apt" \
    -o Dir::State::status="$prefix/apt/status" -o Dir::Cache="$prefix/apt" -o APT::Sandbox::User="$(id -un)" "$@" >&2
}

# read_suites SUITE...
read_suites() {
  mkdir -p "$prefix/apt/lists/partial" "$prefix/apt/archives/partial"
  : > "$prefix/apt/status"
  printf 'deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian %s main\n' "$@" \
    > "$prefix/apt/sources.list"
  suite_apt update
}

# download PACKAGE...: into $prefix/apt/archives, with all that they depend on.
download() { suite_apt install -y --download-only --no-install-recommends "$@"; }

# unpack PATTERN...: the libraries and these packages, into $prefix/root. Sets $loader to their dynamic loader.
unpack() {
  for pattern in 'lib*' 'zlib*' "$@"; do
    for package in "$prefix"/apt/archives/${pattern}_*.deb; do dpkg-deb -x "$package" "$prefix/root"; done
  done
  rm -rf "$prefix/apt"
  loader=$(ls "$prefix"/root/usr/lib/*/ld-linux* | grep -m 1 -e -linux-gnu)
}
