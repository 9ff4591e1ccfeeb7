#!/bin/sh
# install-packages.sh PACKAGE...: installs the image's packages. If the base's sources lack one, it adds the
# PostgreSQL project's repository, because a Debian release has only one version of PostgreSQL.
set -eu
export DEBIAN_FRONTEND=noninteractive
install_packages() { apt-get install -y --no-install-recommends "$@"; }

apt-get update
if ! install_packages --simulate "$@" > /dev/null; then
  echo "tenure: the base image's sources lack a package; adding the PostgreSQL project's repository" >&2
  install_packages ca-certificates postgresql-common
  /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
fi
install_packages "$@"
rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/log/*.log /var/log/apt
