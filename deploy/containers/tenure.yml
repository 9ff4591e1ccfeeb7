# The image's default configuration (docs/guide/containers.md). Set the name, addresses, etcd and
# passwords with TENURE_* or PATRONI_* variables, which override this file. To change anything else,
# mount your own file at /etc/tenure/tenure.yml.
scope: tenure

restapi:
  listen: 0.0.0.0:8008

bootstrap:
  dcs:
    ttl: 30
    loop_wait: 10
    retry_timeout: 10
    maximum_lag_on_failover: 1048576
    synchronous_mode: quorum
    tenure:
      takeover_after: 1s
      # Commits wait this long for the last lost standby.
      standby_timeout: 2s
      # Fail over when the primary's PostgreSQL or disk has been unresponsive for this long.
      hang_timeout: 10s
    postgresql:
      use_pg_rewind: true
      use_slots: true
      parameters:
        max_connections: 100
        wal_log_hints: on
        log_lock_waits: on
        # The sessions of a lost proxy or client end after a minute, which frees their locks.
        tcp_keepalives_idle: 30
        tcp_keepalives_interval: 10
        tcp_keepalives_count: 3
  post_bootstrap: /usr/lib/tenure/containers/initdb.sh sidecar
  initdb:
    - encoding: UTF8

postgresql:
  listen: '*:5432'
  data_dir: /var/lib/postgresql/data
  pgpass: /var/lib/postgresql/pgpass
  authentication:
    superuser:
      username: postgres
    replication:
      username: replicator
  parameters:
    unix_socket_directories: /run/postgresql
  # The user postgres may log in as any role, as in docker exec … psql -U.
  pg_ident:
    - container /^(.*)$ \1
    - container postgres all
  # At the encryption stage required, the entry point turns host into hostssl, but only in the image's own file.
  pg_hba:
    - local all all peer map=container
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256
