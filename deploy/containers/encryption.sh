#!/bin/sh
# encryption.sh prepare [STAGE]  as root: makes the cluster's CA in /run/encryption, and records the stage there
# encryption.sh sidecar FILE     issues this container's certificate, and prints the configuration that its daemon runs with
set -eu
here=${0%/*}
. "$here/encryption-stage.sh"
fail() { echo "tenure: $*" >&2; exit 1; }

prepare() {
  [ -w $encryption ] || fail "uid $(id -u) cannot write to $encryption; mount a volume there, and run this as root"
  # The Compose file shows etcd's volumes here. An etcd that has run without this directory expects plain text.
  for wal in /etcd/*/data/member/wal; do
    [ -n "$chosen_stage" ] || [ ! -d "$wal" ] || chosen_stage=none
  done
  wanted=${1:-${chosen_stage:-required}}
  to=$(rank_of "$wanted")
  from=$(rank_of "${chosen_stage:-$wanted}")
  case $((to - from)) in
    -1 | 0 | 1) ;;
    *) fail "the stage is $chosen_stage, and containers at $wanted could not reach the others; take these stages one at a time: $stages" ;;
  esac

  tenurectl __create-authority $encryption
  chown postgres $encryption/ca.key
  # These images cannot issue a certificate themselves. Each entry is NAME:UID.
  for holder in ${CERTIFICATES:-}; do
    tenurectl __issue-certificate $encryption "$encryption/${holder%:*}" "${holder%:*}"
    chown "${holder#*:}" "$encryption/${holder%:*}/tls.key"
  done
  echo "$wanted" > $encryption/stage.new
  mv $encryption/stage.new $encryption/stage
  echo "tenure: containers that start from now on have the encryption stage $wanted"
}

postgresql_settings() {
  verify="{sslmode: verify-ca, sslrootcert: $tls/ca.crt}"
  echo "postgresql:"
  echo "  parameters: {ssl: 'on', ssl_cert_file: $tls/tls.crt, ssl_key_file: $tls/tls.key}"
  at_least preferred || return 0
  echo "  authentication:"
  echo "    superuser: $verify"
  echo "    replication: $verify"
  [ -z "${TENURE_REWIND_USERNAME:-}${PATRONI_REWIND_USERNAME:-}" ] || echo "    rewind: $verify"
}

restapi_settings() {
  echo "ctl: {cacert: $tls/ca.crt}"
  ! at_least preferred || echo "restapi: {certfile: $tls/tls.crt, keyfile: $tls/tls.key, plain_health_checks: true}"
}

# tls_settings FILE: a server to which the operator has given another certificate keeps it, and its clients their trust.
tls_settings() {
  grep -q '^[^#]*ssl_cert_file:' "$1" || postgresql_settings
  [ -n "${TENURE_RESTAPI_CERTFILE:-}${PATRONI_RESTAPI_CERTFILE:-}" ] || grep -q '^[^#]*certfile:' "$1" || restapi_settings
  etcd_hosts=${TENURE_ETCD3_HOSTS:-${PATRONI_ETCD3_HOSTS:-}}
  if at_least preferred && [ -e "$encryption/${etcd_hosts%%:*}/tls.crt" ]; then
    echo "etcd3: {protocol: https, cacert: $tls/ca.crt, cert: $tls/tls.crt, key: $tls/tls.key}"
  fi
}

sidecar() {
  # src/base/container.ts names the first path too, for tenurectl.
  config=/run/postgresql/config tls=/run/postgresql/tls
  rm -rf $config
  at_least offered || { echo "$1"; return; }
  [ -r $encryption/ca.key ] \
    || fail "the encryption stage is $stage, but uid $(id -u) cannot read $encryption/ca.key; mount the cluster's CA there (docs/guide/containers.md)"
  tenurectl __issue-certificate $encryption $tls "$(hostname)" "${TENURE_RESTAPI_CONNECT_ADDRESS:-${PATRONI_RESTAPI_CONNECT_ADDRESS:-$(hostname)}}"
  # The daemon merges the files in the order of their names, so the operator's own file overrides these settings.
  mkdir $config
  tls_settings "$1" > $config/1-tls.yml
  if at_least required && cmp -s "$1" "$here/tenure.yml"; then
    sed 's/- host /- hostssl /' "$1" > $config/2-tenure.yml
  else
    ln -s "$1" $config/2-tenure.yml
  fi
  echo $config
}

case ${1:-} in
  prepare) prepare "${2:-}" ;;
  sidecar) sidecar "$2" ;;
  *) fail "usage: encryption.sh prepare [STAGE] | sidecar FILE" ;;
esac
