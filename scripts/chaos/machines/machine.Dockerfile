# The tutorial's machine with PgBouncer and pgBackRest. It also has Debian 12's PostgreSQL 15, like a machine that was
# upgraded to Debian 13.
ARG BASE
FROM ${BASE}
RUN echo 'deb http://deb.debian.org/debian bookworm main' > /etc/apt/sources.list.d/bookworm.list \
 && echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends postgresql-15 pgbouncer pgbackrest e2fsprogs iptables \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
# A run boots many machines, and needs none of Debian's own services.
RUN systemctl disable etcd pgbouncer haproxy && pg_dropcluster 17 main
