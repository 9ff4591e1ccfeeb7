# Images from Debian's packages. The last, tenure, is a whole machine, the daemon's sidecar, and every pod of the chart.
# etcd, haproxy and pgbouncer are for docker-compose.yml.
#   docker build -t tenure .      docs/guide/containers.md has the rest.
# The context is a checkout or an installed package, which has a copy of this file in deploy/helm.
# Works with the legacy builder too: no RUN --mount, COPY --chmod or heredocs.
ARG DEBIAN=debian:trixie-slim
ARG NODE=node:26-trixie-slim

FROM ${DEBIAN} AS etcd
RUN groupadd --system --gid 998 etcd \
 && useradd --system --uid 998 --gid etcd --home-dir /var/lib/etcd --shell /usr/sbin/nologin etcd
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends etcd-server etcd-client tini \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/log/*.log /var/log/apt \
 && install -d -o etcd -g etcd -m 0700 /var/lib/etcd
# Every setting of etcd is a variable ETCD_…. Without compaction its database grows until it refuses writes.
ENV ETCD_DATA_DIR=/var/lib/etcd/data ETCD_AUTO_COMPACTION_MODE=periodic ETCD_AUTO_COMPACTION_RETENTION=1h
COPY deploy/containers/encryption-stage.sh deploy/containers/etcd.sh /usr/lib/tenure/containers/
RUN ln -s /usr/lib/tenure/containers/etcd.sh /usr/local/bin/etcdctl
VOLUME /var/lib/etcd
USER etcd
EXPOSE 2379 2380 2382
HEALTHCHECK --interval=5s --timeout=5s --retries=5 --start-period=30s \
  CMD ["etcdctl", "--endpoints=127.0.0.1:2379", "--command-timeout=3s", "endpoint", "health"]
ENTRYPOINT ["tini", "--", "/usr/lib/tenure/containers/etcd.sh", "etcd"]

FROM ${DEBIAN} AS haproxy
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends haproxy tini \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/log/*.log /var/log/apt
USER haproxy
EXPOSE 5000 5001 7000
# SIGUSR1: sessions may end by themselves, new ones are refused.
STOPSIGNAL SIGUSR1
ENTRYPOINT ["tini", "--", "haproxy", "-W", "-db"]
CMD ["-f", "/etc/haproxy/haproxy.cfg"]

FROM ${DEBIAN} AS pgbouncer
RUN groupadd --system --gid 997 postgres \
 && useradd --system --uid 997 --gid postgres --home-dir /var/lib/postgresql --shell /usr/sbin/nologin postgres
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends pgbouncer tini \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/log/*.log /var/log/apt \
 && install -o postgres -g postgres -m 0600 /dev/null /etc/pgbouncer/userlist.txt
COPY deploy/containers/encryption-stage.sh /usr/lib/tenure/containers/
USER postgres
EXPOSE 6432
# SIGINT waits for open transactions; SIGTERM would wait for every client to disconnect.
STOPSIGNAL SIGINT
ENTRYPOINT ["tini", "--"]
CMD ["/usr/sbin/pgbouncer", "/etc/pgbouncer/pgbouncer.ini"]

FROM ${NODE} AS build
WORKDIR /build
# An installed package is already built, and has neither the optional files nor src.
COPY package.json package-lock.jso[n] .npmr[c] ./
# What scripts/env/setup.sh would do: the image's own Node takes the place of the package's.
RUN [ ! -f package-lock.json ] \
 || { npm ci --ignore-scripts --loglevel=error && ln -sf /usr/local/bin/node node_modules/.bin/node; }
COPY . .
# The code cache must be made by the Node that will load it.
RUN export TENURE_NODE=/usr/local/bin/node \
 && if [ -d src ]; then sh scripts/build/build.sh --no-setup; else bin/tenure-code-cache; fi

FROM ${DEBIAN} AS tenure
# Numbers that stay the same in every build: a volume belongs to them.
RUN groupadd --system --gid 999 postgres \
 && useradd --system --uid 999 --gid postgres --home-dir /var/lib/postgresql --shell /bin/bash postgres
# PostgreSQL's major version for new clusters, and further packages such as extensions.
ARG POSTGRES=17
ARG PACKAGES=
COPY deploy/containers/install-packages.sh /usr/lib/tenure/containers/
# initdb is the daemon's business: no cluster is made at installation. Data of the official image need en_US.UTF-8.
RUN mkdir -p /etc/postgresql-common/createcluster.d \
 && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/tenure.conf \
 && echo 'en_US.UTF-8 UTF-8' > /etc/locale.gen \
 && sh /usr/lib/tenure/containers/install-packages.sh \
      "postgresql-${POSTGRES}" pgbackrest pgbouncer etcd-server etcd-client haproxy \
      ca-certificates curl libatomic1 locales nano openssl procps runit tini xz-utils zstd ${PACKAGES} \
 && install -d -o postgres -g postgres -m 2775 /run/postgresql \
 && install -d -o postgres -g postgres -m 0700 /var/lib/postgresql \
 && install -d -o postgres -g postgres -m 0750 /var/lib/pgbackrest
ENV LANG=C.UTF-8 PATH=/usr/lib/postgresql/${POSTGRES}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
COPY --from=build /usr/local/bin/node /usr/local/bin/node
COPY --from=build /build/dist /usr/lib/tenure/dist
COPY package.json config.example.yaml /usr/lib/tenure/
COPY bin /usr/lib/tenure/bin
COPY deploy/haproxy/*.lua /usr/lib/tenure/deploy/haproxy/
COPY deploy/containers/*.sh deploy/containers/tenure.yml /usr/lib/tenure/containers/
COPY deploy/containers/tenure.yml /etc/tenure-sidecar/tenure.yml
# A whole machine keeps all its files on the volume: machine.sh changes the links in /var/local/tenure.
RUN ln -s /usr/lib/tenure/bin/tenure /usr/local/bin/tenure \
 && ln -s /usr/lib/tenure/bin/tenurectl /usr/local/bin/tenurectl \
 && ln -s /usr/lib/tenure/containers/health.sh /usr/local/bin/tenure-health \
 && install -d -o postgres -g postgres /var/local/tenure /var/lib/tenure-sidecar \
 && ln -s /etc/tenure-sidecar /var/local/tenure/etc \
 && ln -s /var/local/tenure/etc /etc/tenure \
 && ln -s /var/lib/tenure-sidecar /var/local/tenure/lib \
 && ln -s /var/local/tenure/lib /var/lib/tenure
# For tenurectl and sv under docker exec.
ENV TENURECTL_CONFIG_FILE=/etc/tenure/tenure.yml SVDIR=/var/local/tenure/services
# Raising the daemon's priority would need a capability, so the daemon lowers that of PostgreSQL.
ENV PG_NICE=10
# Data directory (data) and the daemon's own state (data.tenure) side by side, below the mount point:
# a new copy is then built beside the old data directory, and takes its place by a rename.
VOLUME /var/lib/postgresql
WORKDIR /var/lib/postgresql
USER postgres
EXPOSE 5432 8008
# SIGTERM goes to the daemon alone, which stops PostgreSQL and hands the lease over.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=20s --retries=3 --start-period=60s CMD ["tenure-health"]
ENTRYPOINT ["tini", "--", "/usr/lib/tenure/containers/entrypoint.sh"]
