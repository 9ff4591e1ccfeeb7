#!/bin/sh
# Starts PgBouncer in docker-compose.yml, with an auth_file made from the secrets.
set -eu
entry() {
  password=$(sed 's/"/""/g' "/run/secrets/$2")
  printf '"%s" "%s"\n' "$1" "$password"
}
{
  entry postgres superuser
  entry tenure restapi
} > /etc/pgbouncer/userlist.txt
exec /usr/sbin/pgbouncer "$(dirname "$0")/pgbouncer.ini"
