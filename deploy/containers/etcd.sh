#!/bin/sh
# etcd.sh COMMAND...: runs a command that starts etcd, with its ETCD_ variables changed for the encryption stage. They
# must describe a member in plain text, on the usual ports. Under the name etcdctl, it runs that with the certificate.
set -eu
. "$(dirname "$(readlink -f "$0")")/encryption-stage.sh"
tls=$encryption/${ETCD_NAME:-}

use_certificate() { export ETCDCTL_CACERT="$tls/ca.crt" ETCDCTL_CERT="$tls/tls.crt" ETCDCTL_KEY="$tls/tls.key"; }

# etcd can serve both protocols on one client port, but not on one peer port.
with_tls() { echo "$1" | sed 's|http://|https://|g; s|:2380|:2382|g'; }

# listen_urls URL: what to listen on at this stage.
listen_urls() { if at_least required; then with_tls "$1"; else echo "$1,$(with_tls "$1")"; fi; }

# The peers take a member's URL from etcd's own list, which the variable sets only when the member is created.
publish_peer_url() {
  unset ETCDCTL_ENDPOINTS
  while sleep 1; do
    member=$(etcdctl --endpoints=127.0.0.1:2379 member list | grep -F ", $ETCD_NAME, ") || continue
    case $member in *", $ETCD_INITIAL_ADVERTISE_PEER_URLS, "*) return ;; esac
    etcdctl --endpoints=127.0.0.1:2379 member update "${member%%,*}" --peer-urls="$ETCD_INITIAL_ADVERTISE_PEER_URLS" || true
  done
}

if [ "${0##*/}" = etcdctl ]; then
  ! at_least preferred || use_certificate
  exec /usr/bin/etcdctl "$@"
fi
at_least offered || exec "$@"

[ -r "$tls/tls.key" ] || { echo "tenure: the encryption stage is $stage, but uid $(id -u) cannot read $tls/tls.key" >&2; exit 1; }
for prefix in ETCD ETCD_PEER; do
  export "${prefix}_CERT_FILE=$tls/tls.crt" "${prefix}_KEY_FILE=$tls/tls.key" \
    "${prefix}_TRUSTED_CA_FILE=$tls/ca.crt" "${prefix}_CLIENT_CERT_AUTH=true"
done
# A container's address changes, so a certificate of the cluster's CA is proof enough.
export ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION=true
ETCD_LISTEN_CLIENT_URLS=$(listen_urls "$ETCD_LISTEN_CLIENT_URLS")
ETCD_LISTEN_PEER_URLS=$(listen_urls "$ETCD_LISTEN_PEER_URLS")
if at_least preferred; then
  use_certificate
  ETCD_ADVERTISE_CLIENT_URLS=$(with_tls "$ETCD_ADVERTISE_CLIENT_URLS")
  ETCD_INITIAL_ADVERTISE_PEER_URLS=$(with_tls "$ETCD_INITIAL_ADVERTISE_PEER_URLS")
  ETCD_INITIAL_CLUSTER=$(with_tls "$ETCD_INITIAL_CLUSTER")
fi
# In a subshell, so that the container's init, and not etcd, is the parent that reaps it.
(publish_peer_url 2> /dev/null &)
exec "$@"
