# Three nodes with etcd, HAProxy and PgBouncer on one machine (docs/guide/containers.md).
#   sh deploy/containers/secrets.sh     generates the passwords, once
#   docker compose up --build -d        docker-compose 1.29 also works
#   docker compose --profile monitoring up -d     adds Prometheus and Grafana
# In production, use three hosts (docs/guide/docker-hosts.md).

# The CA, the certificates and the encryption stage. Each key is readable only by the user of its container.
x-encryption: &encryption encryption:/run/encryption:ro

x-etcd: &etcd
  image: ${ETCD_IMAGE:-tenure-etcd}
  build:
    context: .
    target: etcd
  restart: unless-stopped
  networks: [cluster]
  depends_on:
    encryption: { condition: service_completed_successfully }
# The image changes these URLs to https, and port 2380 to 2382, as the encryption stage says.
x-etcd-environment: &etcd-environment
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
  ETCD_INITIAL_CLUSTER_TOKEN: tenure
  ETCD_INITIAL_CLUSTER_STATE: new

# Not a secret of Compose, because a secrets folder may lack it.
x-application: &application ${TENURE_SECRETS:-./deploy/containers/secrets}/application:/run/application:ro

x-node: &node
  image: ${TENURE_IMAGE:-tenure}
  build:
    context: .
    target: tenure
  restart: unless-stopped
  networks: [cluster]
  environment:
    TENURE_SCOPE: demo
    TENURE_BACKUP_REPOSITORY: /var/lib/pgbackrest
    TENURE_ETCD3_HOSTS: etcd1:2379,etcd2:2379,etcd3:2379
    TENURE_SUPERUSER_PASSWORD_FILE: /run/secrets/superuser
    TENURE_REPLICATION_PASSWORD_FILE: /run/secrets/replication
    TENURE_REWIND_USERNAME: rewinder
    TENURE_REWIND_PASSWORD_FILE: /run/secrets/rewind
    TENURE_RESTAPI_USERNAME: operator
    TENURE_RESTAPI_PASSWORD_FILE: /run/secrets/restapi
    TENURE_POOLERS: postgresql://tenure@pgbouncer:6432/pgbouncer
    TENURE_POOLER_PASSWORD_FILE: /run/secrets/restapi
    APPLICATION_PASSWORD_FILE: /run/application/password
  secrets: [superuser, replication, rewind, restapi]
  healthcheck:
    # A node is ready when it leads or streams. The image's default check is only /liveness.
    test: ["CMD", "tenure-health", "/readiness"]
    interval: 5s
    timeout: 5s
    retries: 3
    start_period: 60s
  # A stopping primary needs time for its checkpoint and the switchover.
  stop_grace_period: 1h
  # Docker forwards lookups of stopped containers to external DNS, which can take 20 s to fail.
  dns_opt: ["timeout:1", "attempts:1"]
  # Docker's default of 64 MB is too small for parallel queries.
  shm_size: 256m
  depends_on:
    etcd1: { condition: service_healthy }
    etcd2: { condition: service_healthy }
    etcd3: { condition: service_healthy }

services:
  # Runs once before the others. A new cluster requires TLS, and an existing one keeps its stage.
  encryption:
    image: ${TENURE_IMAGE:-tenure}
    build:
      context: .
      target: tenure
    entrypoint: [/usr/lib/tenure/containers/encryption.sh, prepare]
    user: root
    network_mode: none
    environment:
      CERTIFICATES: etcd1:998 etcd2:998 etcd3:998 pgbouncer:997
    volumes: ["encryption:/run/encryption", "etcd1:/etcd/1:ro", "etcd2:/etcd/2:ro", "etcd3:/etcd/3:ro"]
    healthcheck: { disable: true }

  etcd1:
    <<: *etcd
    hostname: etcd1
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd1
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
    volumes: ["etcd1:/var/lib/etcd", *encryption]
  etcd2:
    <<: *etcd
    hostname: etcd2
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd2
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
    volumes: ["etcd2:/var/lib/etcd", *encryption]
  etcd3:
    <<: *etcd
    hostname: etcd3
    environment:
      <<: *etcd-environment
      ETCD_NAME: etcd3
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
    volumes: ["etcd3:/var/lib/etcd", *encryption]

  # The host name is the member's name and its address for the other members.
  node1:
    <<: *node
    hostname: node1
    volumes: ["node1:/var/lib/postgresql", "backups:/var/lib/pgbackrest", *application, *encryption]
  node2:
    <<: *node
    hostname: node2
    volumes: ["node2:/var/lib/postgresql", "backups:/var/lib/pgbackrest", *application, *encryption]
  node3:
    <<: *node
    hostname: node3
    volumes: ["node3:/var/lib/postgresql", "backups:/var/lib/pgbackrest", *application, *encryption]

  haproxy:
    image: ${HAPROXY_IMAGE:-tenure-haproxy}
    build:
      context: .
      target: haproxy
    restart: unless-stopped
    networks: [cluster]
    volumes:
      - ./deploy/containers/haproxy.cfg:/etc/haproxy/haproxy.cfg:ro
      - ./deploy/haproxy/tenure.lua:/etc/haproxy/tenure.lua:ro
    healthcheck:
      test: ["CMD", "bash", "-c", "exec 3<> /dev/tcp/127.0.0.1/7000"]
      interval: 5s
      timeout: 5s
      retries: 3
    # 5000: the primary; 5001: a replica; 7000: the statistics page. Loopback only.
    ports: ["127.0.0.1:5000:5000", "127.0.0.1:5001:5001", "127.0.0.1:7000:7000"]

  pgbouncer:
    image: ${PGBOUNCER_IMAGE:-tenure-pgbouncer}
    build:
      context: .
      target: pgbouncer
    restart: unless-stopped
    networks: [cluster]
    command: ["sh", "/deploy/start-container.sh"]
    volumes: ["./deploy/pgbouncer:/deploy:ro", *application, *encryption]
    secrets: [superuser, restapi]
    healthcheck:
      test: ["CMD", "bash", "-c", "exec 3<> /dev/tcp/127.0.0.1/6432"]
      interval: 5s
      timeout: 5s
      retries: 3
    ports: ["127.0.0.1:6432:6432"]
    depends_on:
      encryption: { condition: service_completed_successfully }
      haproxy: { condition: service_started }

  prometheus:
    profiles: [monitoring]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    restart: unless-stopped
    networks: [cluster]
    volumes: ["./deploy/monitoring:/etc/prometheus:ro", "prometheus:/prometheus"]
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    profiles: [monitoring]
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.0}
    restart: unless-stopped
    networks: [cluster]
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/tenure.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    secrets: [grafana]
    volumes:
      - ./deploy/monitoring/grafana/provisioning/datasources:/etc/grafana/provisioning/datasources:ro
      - ./deploy/monitoring/grafana/provisioning/dashboards:/etc/grafana/provisioning/dashboards:ro
      - ./deploy/monitoring/grafana/dashboards:/etc/grafana/dashboards:ro
      - grafana:/var/lib/grafana
    ports: ["127.0.0.1:3000:3000"]
    depends_on: [prometheus]

networks:
  cluster: {}

volumes:
  encryption: {}
  etcd1: {}
  etcd2: {}
  etcd3: {}
  node1: {}
  node2: {}
  node3: {}
  backups: {}
  prometheus: {}
  grafana: {}

secrets:
  superuser: { file: "${TENURE_SECRETS:-./deploy/containers/secrets}/superuser" }
  replication: { file: "${TENURE_SECRETS:-./deploy/containers/secrets}/replication" }
  rewind: { file: "${TENURE_SECRETS:-./deploy/containers/secrets}/rewind" }
  restapi: { file: "${TENURE_SECRETS:-./deploy/containers/secrets}/restapi" }
  grafana: { file: "${TENURE_SECRETS:-./deploy/containers/secrets}/grafana" }
