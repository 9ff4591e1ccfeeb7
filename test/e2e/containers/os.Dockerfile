# The tutorial's machine, of Debian 12 or 13, as docs/guide/operating-system.md prepares it.
ARG BASE
FROM ${BASE}
RUN if [ ! -d /usr/lib/postgresql/15 ]; then \
      echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf \
      && echo 'deb http://deb.debian.org/debian bookworm main' > /etc/apt/sources.list.d/bookworm.list \
      && printf 'Package: *\nPin: release n=bookworm\nPin-Priority: 100\n' > /etc/apt/preferences.d/bookworm \
      && apt-get update \
      && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends --no-remove postgresql-15 \
      && rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/*.deb; \
    fi \
 && dpkg -i $(ls /var/cache/optional/*.deb | grep -v -e needrestart -e perl) \
 && echo 'en_US.UTF-8 UTF-8' >> /etc/locale.gen \
 && locale-gen
# The machines share the repository, so postgres needs the same ids on all of them.
RUN uid=$(id -u postgres) gid=$(id -g postgres) \
 && groupmod -g 900 postgres && usermod -u 900 postgres \
 && find /etc /var /run -xdev -uid "$uid" -exec chown -h postgres {} + \
 && find /etc /var /run -xdev -gid "$gid" -exec chgrp -h postgres {} +
