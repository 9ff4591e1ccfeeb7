#!/bin/sh
# Starts PgBouncer in docker-compose.yml, with an auth_file made from the secrets, and with the TLS of the encryption stage.
set -eu
. /usr/lib/tenure/containers/encryption-stage.sh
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

tls_settings() {
  at_least offered || return 0
  tls=$encryption/pgbouncer
  echo "client_tls_cert_file = $tls/tls.crt"
  echo "client_tls_key_file = $tls/tls.key"
  if at_least required; then echo 'client_tls_sslmode = require'; else echo 'client_tls_sslmode = prefer'; fi
  at_least preferred || return 0
  echo 'server_tls_sslmode = verify-ca'
  echo "server_tls_ca_file = $tls/ca.crt"
}
# The added settings must follow the file's own section, because each section header resets the settings.
including=$(mktemp)
echo "%include $file" > "$including"
if [ "$(grep '^\[' "$file" | tail -n 1)" = '[pgbouncer]' ]; then
  tls_settings | while read -r name value; do
    grep -q "^$name" "$file" || echo "$name $value"
  done >> "$including"
  # Makes the change that pgbouncer.ini advises for the image's version, unless that part of the file was edited.
  if grep -qx 'ignore_startup_parameters = extra_float_digits' "$file" && ! grep -q '^track_extra_parameters' "$file"; then
    printf '%s\n' 'track_extra_parameters = IntervalStyle, extra_float_digits' 'ignore_startup_parameters =' >> "$including"
  fi
elif at_least offered; then
  echo "tenure: the TLS settings cannot be added; make [pgbouncer] the last section of $file" >&2
  exit 1
fi
exec /usr/sbin/pgbouncer "$including"
