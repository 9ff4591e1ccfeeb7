# A Debian server with the tutorial's packages as apt leaves them: the services are enabled, and PostgreSQL has its
# cluster "main". The test installs Tenure itself.
ARG BASE
FROM ${BASE}
ENV LANG=C.UTF-8
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      systemd dbus sudo curl iproute2 procps postgresql etcd-server etcd-client haproxy \
 && apt-get clean \
 && apt-get install -y --no-install-recommends --download-only pgbouncer pgbackrest needrestart "postgresql-$(ls /usr/lib/postgresql)-cron" \
 && mkdir /var/cache/optional && mv /var/cache/apt/archives/*.deb /var/cache/optional/ \
 && rm -rf /var/lib/apt/lists/* /usr/sbin/policy-rc.d \
 && : > /etc/machine-id \
 && useradd --create-home --shell /bin/bash dba \
 && echo 'dba ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/dba
