# This machine's etcd member. After a change, run: systemctl restart tenure-etcd

name: db1
listen-client-urls: https://127.8.0.1:3479
advertise-client-urls: https://127.8.0.1:3479
listen-peer-urls: https://127.8.0.1:3480
initial-advertise-peer-urls: https://127.8.0.1:3480

# Clients and peers need a certificate of the cluster's CA.
client-transport-security:
  cert-file: /etc/tenure/tls/machine.crt
  key-file: /etc/tenure/tls/machine.key
  trusted-ca-file: /etc/tenure/tls/ca.crt
  client-cert-auth: true
peer-transport-security:
  cert-file: /etc/tenure/tls/machine.crt
  key-file: /etc/tenure/tls/machine.key
  trusted-ca-file: /etc/tenure/tls/ca.crt
  client-cert-auth: true
  skip-client-san-verification: true

# A peer with such a certificate may connect from any address.
PeerTLSInfo:
  SkipClientSANVerify: true

# For a LAN, in ms. Between distant zones, raise both on all machines: the first to the
# round-trip time, the second to ten times that.
heartbeat-interval: 50
election-timeout: 500
pre-vote: true
strict-reconfig-check: true

# Keeps one hour of old revisions.
auto-compaction-mode: periodic
auto-compaction-retention: 1h
snapshot-count: 10000
logger: zap
log-level: warn

# tenure-machine maintains the keys from here on. etcd runs only while initial-cluster is set.
initial-cluster-state: existing
data-dir: /var/lib/tenure/etcd/first
initial-cluster: db1=https://127.8.0.1:3480
