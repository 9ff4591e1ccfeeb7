# A Debian server with Docker and Compose, and nothing of Tenure or PostgreSQL.
ARG BASE
FROM ${BASE}
ENV LANG=C.UTF-8
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      systemd dbus sudo iproute2 procps docker.io docker-cli docker-compose \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb /usr/sbin/policy-rc.d \
 && : > /etc/machine-id \
 && useradd --create-home --shell /bin/bash --groups docker dba \
 && echo 'dba ALL=(ALL:ALL) NOPASSWD: ALL' > /etc/sudoers.d/dba
