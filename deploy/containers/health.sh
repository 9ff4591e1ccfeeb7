#!/bin/bash
# tenure-health [PATH [URL]]: succeeds if the REST API returns 200. The default is /liveness at
# http://127.0.0.1:8008, or https if TENURE_RESTAPI_CERTFILE or PATRONI_RESTAPI_CERTFILE is set. It
# uses bash and openssl to keep frequent checks cheap.
path=${1:-/liveness}
scheme=http
[ -z "${TENURE_RESTAPI_CERTFILE:-}${PATRONI_RESTAPI_CERTFILE:-}" ] || scheme=https
url=${2:-$scheme://127.0.0.1:8008}
address=${url#*://}
request=$'GET '$path$' HTTP/1.0\r\nHost: '$address$'\r\n\r\n'
if [[ $url == https://* ]]; then
  # The server is local, so its certificate is not verified. A client certificate is needed with
  # verify_client: required.
  certificate=${TENURE_CTL_CERTFILE:-${PATRONI_CTL_CERTFILE:-}}
  key=${TENURE_CTL_KEYFILE:-${PATRONI_CTL_KEYFILE:-$certificate}}
  own=()
  [ -z "$certificate" ] || own=(-cert "$certificate" -key "$key")
  exec 3< <(printf '%s' "$request" | timeout 4 openssl s_client -quiet "${own[@]}" -connect "$address" 2> /dev/null)
else
  exec 3<> "/dev/tcp/${address%:*}/${address##*:}" || exit 1
  printf '%s' "$request" >&3
fi
IFS= read -r -t 4 status <&3 || { echo "no answer from $url" >&2; exit 1; }
echo "$path: ${status%$'\r'}"
[[ $status == HTTP/*' 200'* ]]
