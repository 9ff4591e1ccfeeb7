# The tutorial's machine with PgBouncer, pgBackRest, wal2json, the next PostgreSQL, and applications that others wrote.
ARG BASE
ARG NODE
FROM ${NODE} AS queue
RUN npm install --prefix /opt/queue --no-audit --no-fund graphile-worker@0.18.0 pg@8

FROM ${BASE}
RUN echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      pgbouncer postgresql-17-wal2json dbconfig-no-thanks redmine-pgsql redmine \
 && apt-get clean
# The release of Debian that has PostgreSQL 18, and a pgBackRest for it. A mirror's index of it may be out of date.
ARG NEWER
RUN echo "deb [check-valid-until=no] http://deb.debian.org/debian $NEWER main" > /etc/apt/sources.list.d/newer.list \
 && printf 'Package: *\nPin: release n=%s\nPin-Priority: 100\n' "$NEWER" > /etc/apt/preferences.d/newer \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends --no-remove -t "$NEWER" -o Dpkg::Options::=--force-confold \
      postgresql-18 postgresql-18-wal2json pgbackrest \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
COPY --from=queue /usr/local/bin/node /opt/queue/node
COPY --from=queue /opt/queue /opt/queue
