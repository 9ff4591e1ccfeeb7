#!/bin/sh
# rclone.sh [DIR]: installs conda-forge's rclone, which serves S3 to the tests, and prints its path, the value of
# TENURE_LAB_RCLONE. Debian 12's rclone has no `serve s3`. Prints nothing without micromamba; the tests then use a directory.
set -eu
if [ "$(id -u)" = 0 ]; then prefix=${1:-/opt/rclone}; else prefix=${1:-${XDG_CACHE_HOME:-$HOME/.cache}/tenure/rclone}; fi
if [ ! -x "$prefix/bin/rclone" ]; then
  command -v micromamba > /dev/null || { echo "micromamba is not installed: object storage is not tested" >&2; exit 0; }
  # The tests run as another user.
  umask 022
  micromamba create -q -y -p "$prefix" --override-channels -c conda-forge 'rclone>=1.65' >&2
fi
echo "$prefix/bin/rclone"
