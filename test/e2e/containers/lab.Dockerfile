# What tests of real servers need: etcd and HAProxy, and systemd for the unit. BASE is the daemon's image, or a
# Debian that lacks PostgreSQL: ALSO names its package.
ARG BASE
FROM ${BASE}
ARG ALSO=
USER root
ENV LANG=C.UTF-8
RUN mkdir -p /etc/postgresql-common/createcluster.d \
 && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/tenure.conf \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      etcd-server etcd-client haproxy pgbackrest pgbouncer curl systemd procps iproute2 util-linux ${ALSO} \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb \
 && systemctl mask etcd haproxy pgbouncer postgresql
