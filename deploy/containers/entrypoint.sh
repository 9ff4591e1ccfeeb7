#!/bin/sh
# The image's entry point. With init, join or machine, the container is a whole machine. Otherwise it runs only the
# daemon, with a configuration file or directory, a tenure option, or the image's configuration. It also runs
# another program (psql, bash).
set -eu
default=/etc/tenure/tenure.yml

case ${1:-} in
  init | join | machine) exec "${0%/*}/machine.sh" "$@" ;;
  '')
    [ ! -d /var/lib/postgresql/tenure.d ] || exec "${0%/*}/machine.sh"
    set -- "$default"
    ;;
  -*) ;;
  *)
    if [ ! -e "$1" ] || { [ -x "$1" ] && [ ! -d "$1" ]; }; then
      command -v "$1" > /dev/null && exec "$@"
    fi
    ;;
esac

# The member's name and addresses default to the container's host name, so give the container a
# stable one (docker run --hostname, or hostname: in Compose).
if [ "${1:-}" = "$default" ]; then
  given() { eval "[ -n \"\${TENURE_$1:-}\${PATRONI_$1:-}\" ]"; }
  here=$(hostname)
  given NAME || export TENURE_NAME="$here"
  given RESTAPI_CONNECT_ADDRESS || export TENURE_RESTAPI_CONNECT_ADDRESS="$here:8008"
  given POSTGRESQL_CONNECT_ADDRESS || export TENURE_POSTGRESQL_CONNECT_ADDRESS="$here:5432"
  for secret in SUPERUSER_PASSWORD REPLICATION_PASSWORD; do
    given "$secret" || given "${secret}_FILE" || {
      echo "tenure: neither TENURE_$secret nor TENURE_${secret}_FILE is set; this image's configuration needs a password" >&2
      exit 1
    }
  done
fi
exec tenure "$@"
