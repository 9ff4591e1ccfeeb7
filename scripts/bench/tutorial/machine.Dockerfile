# The tutorial's machine, with Debian's Patroni ready for installation.
ARG BASE
FROM ${BASE}
RUN apt-get update \
 && apt-get install -y --no-install-recommends --download-only patroni python3-etcd \
 && mkdir /var/cache/patroni && mv /var/cache/apt/archives/*.deb /var/cache/patroni/ \
 && rm -rf /var/lib/apt/lists/*
