# The tutorial's Debian machine, with dnf and with the layout of the PostgreSQL project's RPMs.
ARG BASE
FROM ${BASE}
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends rpm dnf \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
COPY rhel-layout.sh /tmp/
RUN sh /tmp/rhel-layout.sh
