#!/bin/bash
# tenure-health [PATH [URL]]: succeeds if the REST API returns 200. The default is /liveness at
# http://127.0.0.1:8008, or https if TENURE_RESTAPI_CERTFILE or PATRONI_RESTAPI_CERTFILE is set. A whole machine is healthy
# when its services run, its etcd member serves, and it leads or streams. bash and openssl keep frequent checks cheap.
# tenure-health --wait: waits until the container is healthy, or its set-up has failed.
etc=/etc/tenure
services=/var/local/tenure/services
# A client certificate is needed with verify_client: required.
certificate=${TENURE_CTL_CERTFILE:-${PATRONI_CTL_CERTFILE:-}}
key=${TENURE_CTL_KEYFILE:-${PATRONI_CTL_KEYFILE:-$certificate}}

fail() { echo "$*" >&2; exit 1; }

ask() {
  local path=$1 url=$2 address=${2#*://} own=() status
  local request=$'GET '$path$' HTTP/1.0\r\nHost: '$address$'\r\n\r\n'
  if [[ $url == https://* ]]; then
    # The server is local, so its certificate is not verified.
    [ -z "$certificate" ] || own=(-cert "$certificate" -key "$key")
    exec 3< <(printf '%s' "$request" | timeout 4 openssl s_client -quiet -no-CAfile "${own[@]}" -connect "$address" 2> /dev/null)
  else
    exec 3<> "/dev/tcp/${address%:*}/${address##*:}" || exit 1
    printf '%s' "$request" >&3
  fi
  IFS= read -r -t 4 status <&3 || fail "no answer from $url"
  echo "$path: ${status%$'\r'}"
  [[ $status == HTTP/*' 200'* ]] || exit 1
}

# value_after FILE FROM KEY: the first value of KEY, from the line that matches FROM on.
value_after() { sed -En "/$2/,\$ { /^ *$3:/ { s/^ *$3: *[\"']?([^\"', ]*).*/\1/p; q } }" "$etc/$1"; }

if [ "${1:-}" = --wait ]; then
  until why=$("$0" 2>&1); do
    [[ ! -e $services/.failed && ! -e $etc/removed ]] || fail "${why##*$'\n'}; see docker logs"
    if ((SECONDS >= 10)); then echo "waiting: ${why##*$'\n'}" && SECONDS=0; fi
    sleep 0.5
  done
  exit 0
fi

if [ ! -d $services ]; then
  scheme=http
  [ -z "${TENURE_RESTAPI_CERTFILE:-}${PATRONI_RESTAPI_CERTFILE:-}" ] || scheme=https
  ask "${1:-/liveness}" "${2:-$scheme://127.0.0.1:8008}"
  exit
fi

certificate=$etc/tls/machine.crt
key=$etc/tls/machine.key
if [ $# = 0 ]; then
  [ ! -e $etc/removed ] || fail "$(< $etc/removed)"
  [[ -e /var/lib/postgresql/tenure.d/set-up && -e /var/lib/tenure/services ]] || fail "the set-up has not finished"
  while read -r unit; do
    [[ $(< "$services/$unit/supervise/stat") == run* ]] || fail "$unit does not run"
  done < /var/lib/tenure/services
  if grep -qs '^initial-cluster:' $etc/etcd.yml; then ask /version "$(value_after etcd.yml . listen-client-urls)"; fi
  # A witness has no daemon.
  [ -e $etc/main.yml ] || exit 0
fi
ask "${1:-/readiness}" "${2:-https://$(value_after main.yml ^restapi: listen)}"
