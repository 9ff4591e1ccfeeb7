# One image for all pods of the Helm chart. The build context is an installed Tenure package:
#   docker build -f /usr/share/doc/tenure/deploy/helm/Dockerfile -t tenure /usr/lib/tenure
ARG DEBIAN=debian:trixie-slim
ARG NODE=node:24-trixie-slim

FROM ${NODE} AS node

FROM ${DEBIAN}
# The chart runs as uid 999, which initdb must find in /etc/passwd.
RUN groupadd --system --gid 999 postgres \
 && useradd --system --uid 999 --gid postgres --home-dir /var/lib/postgresql --shell /bin/bash postgres \
 && mkdir -p /etc/postgresql-common/createcluster.d \
 && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/tenure.conf \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      ca-certificates etcd-client etcd-server haproxy pgbackrest pgbouncer postgresql-17 tini \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /var/log/*.log /var/log/apt
ENV LANG=C.UTF-8 PATH=/usr/lib/tenure/bin:/usr/lib/postgresql/17/bin:/usr/local/bin:/usr/sbin:/usr/bin
COPY --from=node /usr/local/bin/node /usr/local/bin/node
COPY package.json config.example.yaml /usr/lib/tenure/
COPY bin /usr/lib/tenure/bin
COPY dist /usr/lib/tenure/dist
USER 999:999
