# Tenure's daemon. After a change, run: systemctl reload tenure@main
# The manual's configuration reference lists all keys.

scope: test-only
namespace: /service
name: db1

# Health checks are open. Every other request needs this login or an API token.
restapi:
  listen: 127.8.0.1:9108
  connect_address: 127.8.0.1:9108
  certfile: /etc/tenure/tls/machine.crt
  keyfile: /etc/tenure/tls/machine.key
  cafile: /etc/tenure/tls/ca.crt
  authentication:
    username: admin
    password: test-only-api
  protect_reads: true

# tenure-machine keeps hosts current.
etcd3:
  hosts:
    - 127.8.0.1:3479
  protocol: https
  cacert: /etc/tenure/tls/ca.crt
  cert: /etc/tenure/tls/machine.crt
  key: /etc/tenure/tls/machine.key

# Used once, to create the cluster. Change these settings with tenurectl edit-config.
bootstrap:
  dcs:
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
    synchronous_mode: quorum
    failsafe_mode: true
    tenure:
      takeover_after: 1s
      standby_timeout: 2s
      hang_timeout: 10s
      spread_reads: true
      reads_on_primary: true
      pgbouncer: true
      pools:
        mode: transaction
      client_networks:
        - 10.0.0.0/8
        - 172.16.0.0/12
        - 192.168.0.0/16
        - 100.64.0.0/10
        - fc00::/7
        - 127.0.0.0/8
      backup:
        repository: /mnt/backups
    postgresql:
      use_pg_rewind: true
      use_slots: true
      pg_hba:
        - local all all peer
        - local replication replicator scram-sha-256
        - hostssl replication replicator all scram-sha-256
        - hostssl all all all scram-sha-256
      parameters:
        max_wal_senders: 20
        max_replication_slots: 20
        password_encryption: scram-sha-256
        tcp_keepalives_idle: 30
        tcp_keepalives_interval: 10
        tcp_keepalives_count: 3
        log_lock_waits: "on"
        max_connections: 100
        cron.use_background_workers: "on"
        max_worker_processes: 16
        wal_level: logical
        max_slot_wal_keep_size: 51603MB
        temp_file_limit: 25801MB
        wal_log_hints: "on"
  initdb:
    - encoding: UTF8
    - locale: C.UTF-8
    - auth-host: scram-sha-256
    - data-checksums

# Change pg_hba and parameters with tenurectl edit-config. A key set here overrides that on this machine.
postgresql:
  listen: 127.8.0.1:6532
  connect_address: 127.8.0.1:6532
  data_dir: /var/lib/postgresql/test-only
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: /var/lib/tenure/pgpass
  use_unix_socket: true
  authentication:
    superuser:
      username: postgres
      password: test-only-superuser
      sslmode: verify-full
      sslrootcert: /etc/tenure/tls/ca.crt
    replication:
      username: replicator
      password: test-only-replication
      sslmode: verify-full
      sslrootcert: /etc/tenure/tls/ca.crt
    rewind:
      username: rewinder
      password: test-only-rewind
      sslmode: verify-full
      sslrootcert: /etc/tenure/tls/ca.crt
  parameters:
    unix_socket_directories: /var/run/postgresql
    ssl: "on"
    ssl_cert_file: /etc/tenure/tls/server.pem
    ssl_key_file: /etc/tenure/tls/server.pem
  basebackup:
    - checkpoint: fast

# tenure-machine keeps poolers current.
tenure:
  guard: required
  secrets_dir: /etc/tenure/secrets
  default_parameters:
    shared_buffers: 64MB
    effective_cache_size: 192MB
    maintenance_work_mem: 16MB
    work_mem: 4MB
  poolers:
    - postgresql://tenure_pgbouncer@127.8.0.1:7532/pgbouncer?sslmode=verify-full&sslrootcert=/etc/tenure/tls/ca.crt
  pooler_password: test-only-pgbouncer
