# docs/guide/kubernetes.md explains how to install and operate the chart.

# Required: the image tenure, with its tag or digest.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The PostgreSQL pods.
replicas: 3
resources:
  requests: {cpu: 250m, memory: 512Mi}
# Fixed after installation. An empty className selects the default storage class.
storage: {size: 10Gi, className: ""}
# Size of /dev/shm, which parallel queries use.
sharedMemory: 256Mi
# A stopping primary needs time for its checkpoint and the switchover.
# A stopping etcd member waits this long at most while the quorum depends on it.
terminationGracePeriodSeconds: 3600
# Added to the PostgreSQL container, in the format of a pod specification.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Merged into tenure.yml (docs/reference/configuration.md). Whoever can read the pods can read it.
config:
  # Used once, to create the cluster. Later, change the dcs settings with tenurectl edit-config.
  bootstrap:
    dcs:
      ttl: 30
      loop_wait: 10
      retry_timeout: 10
      synchronous_mode: quorum
      # The primary keeps running while etcd is down, as long as it reaches all members.
      failsafe_mode: true
      tenure:
        takeover_after: 1s
        # Commits wait this long for the last lost standby. Then the primary continues with one copy of the data.
        standby_timeout: 2s
        # Fail over when the primary's PostgreSQL or disk has been unresponsive for this long.
        hang_timeout: 10s
      postgresql:
        use_pg_rewind: true
        parameters:
          # The sessions of a lost proxy or client end after a minute, which frees their locks.
          tcp_keepalives_idle: 30
          tcp_keepalives_interval: 10
          tcp_keepalives_count: 3
          log_lock_waits: 'on'
    # Creates the role and database app. APPLICATION_USER and APPLICATION_DB in extraEnv choose other names.
    # It also applies POSTGRES_* variables and /docker-entrypoint-initdb.d (docs/guide/postgres-image.md).
    post_bootstrap: env APPLICATION_PASSWORD_FILE=/etc/passwords/application /usr/lib/tenure/containers/initdb.sh sidecar
    initdb:
      - encoding: UTF8
  postgresql:
    # The chart replaces HOST by hostssl at the encryption stage required, and otherwise by host.
    pg_hba:
      - local all all peer
      - HOST all all all scram-sha-256
      - HOST replication replicator all scram-sha-256

# A Secret with the keys superuser, replication, rewind, restapi, application (optional) and, if enabled, pgbouncer.
# If empty, the chart generates the passwords.
existingSecret: ""

# TLS for etcd, the REST API, PostgreSQL and PgBouncer. etcd admits only clients with a certificate of the members' CA.
encryption:
  # none, offered, preferred, required, or auto: required for a new cluster, unchanged for an existing one.
  # An existing cluster takes the stages one at a time.
  stage: auto
  # A Secret with a self-signed CA in the keys tls.crt and tls.key. If empty, the chart generates one.
  existingSecret: ""

# The certificate that PostgreSQL and PgBouncer show to their clients.
tls:
  # true, false, or auto: on from the encryption stage offered, and otherwise unchanged.
  enabled: auto
  # A Secret with the keys tls.crt and tls.key. If empty, the chart generates a CA and a certificate.
  existingSecret: ""

# An existing service account for the PostgreSQL pods, such as one with access to an object store.
serviceAccountName: ""

# These apply to all pods.
# required: pods of one component never share a node. preferred: they may if nodes are short.
antiAffinity: required
# ScheduleAnyway or DoNotSchedule: what happens to a pod that would unbalance the zones.
zoneSpread: ScheduleAnyway
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
clusterDomain: cluster.local

# Set each member's zone tag from its node's label. Creates a ClusterRole that may get nodes.
# A new cluster also gets tenure.synchronous_cross_zone.
zoneTags: false

# The read-write and read-only Services.
service:
  type: ClusterIP
  # The Service fields of these names. They can keep clients away from the proxy of a lost node.
  externalTrafficPolicy: ""
  trafficDistribution: ""
  annotations: {}

haproxy:
  replicas: 2
  # If empty, the top-level image. PgBouncer uses it too.
  image: ""
  maxConnections: 1000
  # Closes a session without traffic, even during a statement or a LISTEN. In s, m, h or d, at most 24d.
  idleTimeout: 24d
  # How long a stopping pod waits for its sessions to end.
  drainSeconds: 25
  resources:
    requests: {cpu: 50m, memory: 64Mi}

etcd:
  # If empty, the top-level image.
  image: ""
  storage: {size: 4Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  external:
    # The members of your own etcd as host:port. If empty, the chart runs three members.
    hosts: []
    # A Secret with the keys ca.crt, tls.crt and tls.key.
    tlsSecret: ""
    # A Secret with the keys username and password.
    authSecret: ""

# PgBouncer in each HAProxy pod, on port 6432 of the read-write Service.
pgbouncer:
  enabled: false
  # Added to the [pgbouncer] section. deploy/pgbouncer/pgbouncer.ini explains these values.
  settings:
    pool_mode: transaction
    default_pool_size: 20
    max_client_conn: 1000
    min_pool_size: 1
    server_login_retry: 0.1
    tcp_keepidle: 30
    tcp_keepintvl: 10
    tcp_keepcnt: 3
    log_connections: 0
    log_disconnections: 0
  resources:
    requests: {cpu: 50m, memory: 32Mi}

backup:
  enabled: false
  # The repository: a ReadWriteMany claim, which all PostgreSQL pods mount at /backup.
  existingClaim: ""
  # The tenure.backup section: schedule, retention, and options for an object store instead of a claim.
  settings:
    repository: /backup
  # A Secret with variables such as PGBACKREST_REPO1_S3_KEY_SECRET.
  existingSecret: ""
  # Create this release from the backups of another one. Needs replicas: 1 while it is set.
  restore:
    # The source's stanza, which by default is its release name.
    from: ""
    # A time with its zone, an LSN, or end.
    target: end

# A Secret with keys such as notify-webhook and notify-heartbeat (docs/guide/monitoring.md).
notificationSecret: ""

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may use the two Services. The default is every pod of the namespace.
  clients:
    - podSelector: {}
  # Peers that may reach the REST API, such as Prometheus.
  monitoring: []

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  interval: 15s
  labels: {}
