#!/bin/sh
# Generates the password files that docker-compose.yml mounts as secrets. Existing ones are kept.
#   secrets.sh [FOLDER]      default: secrets, beside this script
set -eu
folder=${1:-$(dirname "$0")/secrets}
mkdir -p "$folder"
# The directory is private. The files must be readable by the container's user.
chmod 700 "$folder"
generate() {
  [ ! -s "$folder/$1" ] || return 0
  od -An -N 24 -t x1 /dev/urandom | tr -d ' \n' > "$folder/$1"
  chmod 444 "$folder/$1"
}
for name in superuser replication rewind restapi grafana; do generate "$name"; done
# In a directory, because Compose fails on a missing file, but creates a missing directory (as root).
[ -d "$folder/application" ] || mkdir -m 755 "$folder/application"
if [ -w "$folder/application" ]; then
  generate application/password
elif [ ! -s "$folder/application/password" ]; then
  echo "secrets.sh: for an application password, remove the empty directory $folder/application and run this again" >&2
fi
