#!/bin/sh
# The image's entry point. With init, join or machine, the container is a whole machine. Otherwise it runs only the
# daemon, with a configuration file or directory, a tenure option, or the image's configuration. It also runs
# another program (psql, bash). With encryption, it prepares the CA of a cluster of sidecars.
set -eu
default=/etc/tenure/tenure.yml

case ${1:-} in
  init | join | machine) exec "${0%/*}/machine.sh" "$@" ;;
  encryption) exec "${0%/*}/encryption.sh" prepare "${2:-}" ;;
  tenurectl)
    # In a container of its own, the command needs a certificate too.
    "${0%/*}/encryption.sh" sidecar "$default" > /dev/null
    exec "$@"
    ;;
  '')
    if [ -d /var/lib/postgresql/tenure.d ] || [ -e /var/local/tenure/set-up ]; then exec "${0%/*}/machine.sh"; fi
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
  if ! given POSTGRESQL_DATA_DIR && [ ! -e /var/lib/postgresql/data.tenure ]; then
    for file in /var/lib/postgresql/PG_VERSION /var/lib/postgresql/*/docker/PG_VERSION; do
      [ -e "$file" ] || continue
      echo "tenure: ${file%/*} holds a database; take it over with init --adopt, or use an empty volume" >&2
      exit 1
    done
  fi
  here=$(hostname)
  given NAME || export TENURE_NAME="$here"
  given RESTAPI_CONNECT_ADDRESS || export TENURE_RESTAPI_CONNECT_ADDRESS="$here:8008"
  given POSTGRESQL_CONNECT_ADDRESS || export TENURE_POSTGRESQL_CONNECT_ADDRESS="$here:5432"
  if [ "${POSTGRES_USER:-postgres}${POSTGRES_USER_FILE:-}" = postgres ] && ! given SUPERUSER_PASSWORD && ! given SUPERUSER_PASSWORD_FILE; then
    [ -z "${POSTGRES_PASSWORD:-}" ] || export TENURE_SUPERUSER_PASSWORD="$POSTGRES_PASSWORD"
    [ -z "${POSTGRES_PASSWORD_FILE:-}" ] || export TENURE_SUPERUSER_PASSWORD_FILE="$POSTGRES_PASSWORD_FILE"
  fi
  # A file that is mounted, or that a derived image has changed, may name another superuser or data directory.
  if cmp -s "$default" "${0%/*}/tenure.yml" && ! problem=$("${0%/*}/initdb.sh" check-sidecar 2>&1); then
    printf 'tenure: %s\n' "$problem" >&2
    exit 1
  fi
  for secret in SUPERUSER_PASSWORD REPLICATION_PASSWORD; do
    given "$secret" || given "${secret}_FILE" || {
      echo "tenure: neither TENURE_$secret nor TENURE_${secret}_FILE is set; this image's configuration needs a password" >&2
      exit 1
    }
  done
  . "${0%/*}/encryption-stage.sh"
  # An existing cluster must keep running without a CA, and only the bootstrap knows that a cluster is new.
  if [ -z "$chosen_stage" ] && cmp -s "$default" "${0%/*}/tenure.yml"; then export ENCRYPTION_UNDECIDED=true; fi
  config=$("${0%/*}/encryption.sh" sidecar "$default")
  shift
  set -- "$config" "$@"
fi
exec tenure "$@"
