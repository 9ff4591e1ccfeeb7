#!/bin/sh
# Generates the password files that docker-compose.yml mounts as secrets. Existing ones are kept.
#   secrets.sh [FOLDER]      default: secrets, beside this script
set -eu
folder=${1:-$(dirname "$0")/secrets}
mkdir -p "$folder"
# The directory is private. The files must be readable by the container's user.
chmod 700 "$folder"
for name in superuser replication rewind restapi grafana; do
  [ ! -s "$folder/$name" ] || continue
  od -An -N 24 -t x1 /dev/urandom | tr -d ' \n' > "$folder/$name"
  chmod 444 "$folder/$name"
done
