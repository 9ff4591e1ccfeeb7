# This machine, for tenurectl and the service tenure-machine. Restart that service after a change.

scope: test-only
name: db1
address: 127.8.0.1
memory_bytes: 268435456
first: true
witness: false
bin_dir: /usr/lib/postgresql/15/bin

# As given to init. Change the lists with tenurectl edit-config.
access: {}

# The other machines. Kept current by tenure-machine.
peers: []

# With own_etcd, hosts is kept current by tenure-machine.
etcd3:
  hosts:
    - 127.8.0.1:3479
  protocol: https
  cacert: /etc/tenure/tls/ca.crt
  cert: /etc/tenure/tls/machine.crt
  key: /etc/tenure/tls/machine.key

# Passed on to the machines that join through this one.
cluster:
  port_offset: 1100
  certificate_seconds: 7776000
  own_etcd: true
  pgbouncer: true
  roles:
    superuser: postgres
    replication: replicator
    rewind: rewinder
  sized_connections: 100
