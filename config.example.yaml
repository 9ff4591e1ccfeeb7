# A complete configuration of Tenure. The keys are Patroni's; docs/reference/configuration.md has all of them.
# Change names, addresses, folders and passwords; what is commented out is an example.

# The cluster's name, the same on every member, and the folder in etcd that clusters live in.
scope: demo
namespace: /service
# This member's name: unique in the cluster, and best left alone once it has been used.
name: db1

log:
  # plain: one line of text each; json: one object each.
  type: plain
  level: INFO

restapi:
  # Where load balancers and the other members ask how this member is.
  listen: 0.0.0.0:8008
  # The same, as the others reach it.
  connect_address: 10.0.0.11:8008
  # With a certificate the API speaks https only; SIGHUP reads it again.
  # certfile: /etc/tenure/rest.pem
  # keyfile: /etc/tenure/rest-key.pem
  # cafile: /etc/tenure/ca.pem
  # optional: whoever changes something has to show a certificate of cafile; required: everybody has to.
  # verify_client: optional
  # What requests that change something have to show; with ctl.authentication members show another one.
  # authentication:
  #   username: admin
  #   password: change-me

# How this member asks the others. Their certificates are verified, by restapi.cafile if nothing is said here.
ctl:
  insecure: false
  # cacert: /etc/tenure/ca.pem
  # certfile: /etc/tenure/client.pem
  # keyfile: /etc/tenure/client-key.pem

etcd3:
  # All members of etcd: the daemon goes to another one when one fails.
  hosts:
    - 10.0.0.21:2379
    - 10.0.0.22:2379
    - 10.0.0.23:2379
  # protocol: https
  # cacert: /etc/tenure/etcd-ca.pem
  # cert: /etc/tenure/etcd-client.pem
  # key: /etc/tenure/etcd-client-key.pem
  # username: tenure
  # password: change-me

# How a new cluster is made. Of no effect once it exists. A member without this section never makes one.
bootstrap:
  # Becomes the dynamic configuration, which all members share and which is kept in etcd.
  dcs:
    # Seconds until a leader that nobody hears from is replaced. Shorter is faster and less patient.
    ttl: 30
    # Longest time between two looks at everything; events do not wait for it.
    loop_wait: 10
    # How long a round of requests to etcd may take. loop_wait + 2 * retry_timeout must fit into ttl.
    retry_timeout: 10
    # A replica that lacks more bytes than this does not become primary.
    maximum_lag_on_failover: 1048576
    # How long a crashed primary may take to come back where it is before another one takes over.
    primary_start_timeout: 300
    # on: a commit is acknowledged when a second node has it; quorum: when enough of them have (docs/reliability.md).
    synchronous_mode: off
    postgresql:
      # Let a former primary rejoin by undoing what it alone has, instead of copying everything.
      use_pg_rewind: true
      # Keep the WAL that a replica still needs.
      use_slots: true
      parameters:
        max_connections: 100
        wal_level: replica
        max_wal_senders: 10
        max_replication_slots: 10
        # pg_rewind needs this, or data checksums.
        wal_log_hints: on
  initdb:
    - encoding: UTF8
    - data-checksums
  # A command run once on the new primary; a connection string is added to it.
  # post_bootstrap: /etc/tenure/create-databases.sh

postgresql:
  listen: 0.0.0.0:5432
  connect_address: 10.0.0.11:5432
  data_dir: /var/lib/postgresql/demo
  # Not set: PATH is searched, then the place where Debian keeps each version.
  # bin_dir: /usr/lib/postgresql/17/bin
  # The password file that is written for replication; not shared with anything else.
  # pgpass: /var/lib/postgresql/pgpass
  # Seconds for PostgreSQL to start.
  pg_ctl_timeout: 60
  authentication:
    # Made at bootstrap, with these names and passwords.
    superuser:
      username: postgres
      password: change-me-1
    replication:
      username: replicator
      password: change-me-2
    # What pg_rewind connects as: a role without further rights.
    rewind:
      username: rewinder
      password: change-me-3
  # Who may connect. Without this section pg_hba.conf stays as initdb or you have written it.
  pg_hba:
    - local all all peer
    # The daemon itself connects from here.
    - host all all 127.0.0.1/32 scram-sha-256
    - host all all 10.0.0.0/24 scram-sha-256
    - host replication replicator 10.0.0.0/24 scram-sha-256
  # Settings for this member alone; those of all members are better kept in the dynamic configuration.
  parameters:
    unix_socket_directories: /var/run/postgresql
  basebackup:
    - checkpoint: fast

# What this member is for; tags of your own are published too.
tags:
  # true: never becomes primary.
  nofailover: false
  # true: GET /replica says no, so that load balancers leave it alone.
  noloadbalance: false
  # true: new members copy from here rather than from the primary.
  clonefrom: false

# The only section that Patroni does not have.
tenure:
  # Where the daemon remembers unfinished work and its decisions. Never inside data_dir.
  state_dir: /var/lib/postgresql/demo.tenure
  guard: required
