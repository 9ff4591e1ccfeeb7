scope: test-only
namespace: /service
name: db1

log:
  type: plain
  level: INFO

restapi:
  listen: 127.8.0.1:9108
  connect_address: 127.8.0.1:9108
ctl:
  insecure: false

etcd3:
  hosts:
    - 127.8.0.1:3479
bootstrap:
  dcs:
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
    maximum_lag_on_failover: 1048576
    primary_start_timeout: 300
    synchronous_mode: off
    postgresql:
      use_pg_rewind: true
      use_slots: true
      parameters:
        max_connections: 100
        wal_level: replica
        max_wal_senders: 10
        max_replication_slots: 10
        wal_log_hints: on
  initdb:
    - encoding: UTF8
    - data-checksums

postgresql:
  bin_dir: /usr/lib/postgresql/15/bin
  listen: 127.8.0.1:6532
  connect_address: 127.8.0.1:6532
  data_dir: /var/lib/postgresql/test-only
  pg_ctl_timeout: 60
  authentication:
    superuser:
      username: postgres
      password: change-me-1
    replication:
      username: replicator
      password: change-me-2
    rewind:
      username: rewinder
      password: change-me-3
  pg_hba:
    - local all all peer
    - host all all 127.0.0.1/32 scram-sha-256
    - host all all 127.0.0.0/8 scram-sha-256
    - host replication replicator 127.0.0.0/8 scram-sha-256
  parameters:
    unix_socket_directories: /var/run/postgresql
  basebackup:
    - checkpoint: fast
tags:
  nofailover: false
  noloadbalance: false
  clonefrom: false
tenure:
  state_dir: /var/lib/postgresql/test-only.tenure
  guard: required
