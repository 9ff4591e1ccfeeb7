# Example Tenure configuration. The keys are Patroni's; docs/reference/configuration.md lists them all.
# Change the names, addresses and directories. All members need the same passwords, and the daemon creates no
# cluster with a published one. Commented-out keys are optional.

# Cluster name (the same on every member) and the key prefix in etcd.
scope: demo
namespace: /service
# Member name. It must be unique in the cluster; avoid changing it later.
name: db1

log:
  # plain or json.
  type: plain
  level: INFO

restapi:
  # Serves health checks, metrics, the dashboard (/ui), tenurectl and the other members.
  listen: 0.0.0.0:8008
  # Address at which the other members reach this API.
  connect_address: 10.0.0.11:8008
  # With a certificate the API accepts only HTTPS. SIGHUP reloads the files.
  # certfile: /etc/tenure/rest.pem
  # keyfile: /etc/tenure/rest-key.pem
  # cafile: /etc/tenure/ca.pem
  # Require a client certificate signed by cafile for write requests (optional) or all requests (required).
  # verify_client: optional
  # Changes, the dashboard and /config need the name and password of the superuser below, or this login instead.
  # It must be the same on every member. tenurectl token creates logins with fewer rights.
  # authentication:
  #   username: admin
  #   password: ...
  # Require a login for /cluster and /metrics too. The health checks never need one.
  # protect_reads: true

# How the daemon and tenurectl connect to members. Certificates are verified with cacert, or else restapi.cafile.
ctl:
  insecure: false
  # cacert: /etc/tenure/ca.pem
  # certfile: /etc/tenure/client.pem
  # keyfile: /etc/tenure/client-key.pem

etcd3:
  # List every etcd member, so that the daemon can switch when one fails.
  hosts:
    - 10.0.0.21:2379
    - 10.0.0.22:2379
    - 10.0.0.23:2379
  # protocol: https
  # cacert: /etc/tenure/etcd-ca.pem
  # cert: /etc/tenure/etcd-client.pem
  # key: /etc/tenure/etcd-client-key.pem
  # username: tenure
  # password: ...

# Used only to create a new cluster. A member without this section never creates one.
bootstrap:
  # Initial dynamic configuration, stored in etcd for all members. Change it later with tenurectl edit-config.
  dcs:
    # Seconds until the leader key expires. A lower value fails over sooner but tolerates shorter outages.
    ttl: 30
    # Maximum seconds between HA cycles. Events start a cycle immediately.
    loop_wait: 10
    # Timeout for an etcd operation. loop_wait + 2 * retry_timeout must not exceed ttl.
    retry_timeout: 10
    # Automatic failover skips replicas that lag by more than this many bytes.
    maximum_lag_on_failover: 1048576
    # Seconds allowed for a crashed primary to restart before failover.
    primary_start_timeout: 300
    # With on or quorum, commits wait for a standby. See docs/design/guarantees.md.
    synchronous_mode: quorum
    tenure:
      # Replace a dead leader at once, and an unresponsive one after this time, without waiting for ttl.
      # Requires synchronous_mode. See docs/guide/failover.md.
      takeover_after: 1s
      # Commits wait this long for the last lost standby. Then the primary continues with one copy of the data.
      standby_timeout: 2s
      # Fail over when the primary's PostgreSQL or disk has been unresponsive for this long.
      hang_timeout: 10s
    postgresql:
      # Rejoin a former primary with pg_rewind instead of a full clone.
      use_pg_rewind: true
      # Use replication slots to retain the WAL that replicas still need.
      use_slots: true
      parameters:
        max_connections: 100
        wal_level: replica
        max_wal_senders: 10
        max_replication_slots: 10
        # pg_rewind needs this, or data checksums.
        wal_log_hints: on
        log_lock_waits: on
  initdb:
    - encoding: UTF8
  # Runs once on the new primary, with a connection string as its last argument.
  # post_bootstrap: /etc/tenure/create-databases.sh

postgresql:
  listen: 0.0.0.0:5432
  connect_address: 10.0.0.11:5432
  data_dir: /var/lib/postgresql/demo
  # By default PATH is searched, then /usr/lib/postgresql.
  # bin_dir: /usr/lib/postgresql/17/bin
  # Password file that the daemon overwrites. Do not share it with other programs.
  # pgpass: /var/lib/postgresql/pgpass
  # Seconds to wait for PostgreSQL to start.
  pg_ctl_timeout: 60
  authentication:
    # These roles are created at bootstrap.
    superuser:
      username: postgres
      password: change-me-1
    replication:
      username: replicator
      password: change-me-2
    # This role gets only the privileges that pg_rewind needs.
    rewind:
      username: rewinder
      password: change-me-3
  # Replaces pg_hba.conf. Omit this key to manage the file yourself.
  # hostssl requires TLS. The daemon makes a self-signed certificate unless you set the parameter ssl.
  pg_hba:
    - local all all peer
    # The daemon connects from this address.
    - host all all 127.0.0.1/32 scram-sha-256
    - hostssl all all 10.0.0.0/24 scram-sha-256
    - hostssl replication replicator 10.0.0.0/24 scram-sha-256
  # Parameters for this member only. Put shared ones in the dynamic configuration.
  parameters:
    unix_socket_directories: /var/run/postgresql
    # With your own certificate, clients can verify the server.
    # ssl: on
    # ssl_cert_file: /etc/tenure/server.pem
    # ssl_key_file: /etc/tenure/server-key.pem
  basebackup:
    - checkpoint: fast

# Custom tags are allowed too.
tags:
  # If true, this member is never promoted.
  nofailover: false
  # If true, GET /replica returns 503, so load balancers skip this member.
  noloadbalance: false
  # If true, new replicas clone from this member instead of the primary.
  clonefrom: false

# Settings specific to Tenure.
tenure:
  # State files and decision log of the daemon. Must be outside data_dir.
  state_dir: /var/lib/postgresql/demo.tenure
  # The guard process kills the primary before the leader key expires if the daemon dies or hangs.
  guard: required
