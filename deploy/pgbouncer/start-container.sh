#!/bin/sh
# Starts PgBouncer in docker-compose.yml, with an auth_file made from the secrets.
set -eu
entry() {
  password=$(sed 's/"/""/g' "/run/$2")
  printf '"%s" "%s"\n' "$1" "$password"
}
{
  entry postgres secrets/superuser
  entry tenure secrets/restapi
  [ ! -s /run/application/password ] || entry app application/password
} > /etc/pgbouncer/userlist.txt
file=$(cd "$(dirname "$0")" && pwd)/pgbouncer.ini
# Makes the change that pgbouncer.ini advises for the image's version, unless that part of the file was edited.
if grep -qx 'ignore_startup_parameters = extra_float_digits' "$file" && ! grep -q '^track_extra_parameters' "$file" \
  && [ "$(grep '^\[' "$file" | tail -n 1)" = '[pgbouncer]' ]; then
  including=$(mktemp)
  printf '%s\n' "%include $file" 'track_extra_parameters = IntervalStyle, extra_float_digits' \
    'ignore_startup_parameters =' > "$including"
  file=$including
fi
exec /usr/sbin/pgbouncer "$file"
