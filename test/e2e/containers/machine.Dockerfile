# A Debian server with the tutorial's packages as apt leaves them: the services are enabled, and PostgreSQL has its
# cluster "main". The test installs Tenure itself, without a network, so the image has the library that apt would fetch for it.
ARG BASE
FROM ${BASE}
ENV LANG=C.UTF-8
# On Debian unstable: the major version. One that is still in experimental needs the libpq of that suite, and has no pg_cron.
ARG POSTGRES=
RUN if [ -n "$POSTGRES" ]; then \
      echo 'deb http://deb.debian.org/debian experimental main' > /etc/apt/sources.list.d/experimental.list \
      && printf 'Package: libpq5\nPin: release a=experimental\nPin-Priority: 500\n' > /etc/apt/preferences.d/libpq; \
    fi \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      systemd dbus sudo curl iproute2 procps libatomic1 "postgresql${POSTGRES:+-$POSTGRES}" etcd-server etcd-client haproxy \
 && apt-get clean \
 && apt-get install -y --no-install-recommends --download-only pgbouncer pgbackrest needrestart \
      $(apt-cache pkgnames "postgresql-$(ls /usr/lib/postgresql)-cron") \
 && mkdir /var/cache/optional && mv /var/cache/apt/archives/*.deb /var/cache/optional/ \
 && rm -rf /var/lib/apt/lists/* /usr/sbin/policy-rc.d \
 && : > /etc/machine-id \
 && useradd --create-home --shell /bin/bash dba \
 && echo 'dba ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/dba
