# The tutorial's machine with sshd and Debian's Ansible. The machines accept each other's key for the user dba.
ARG BASE
FROM ${BASE}
# The machines' network has no way out, so apt is left without sources, and with the packages that it has.
RUN printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends ansible-core openssh-client openssh-server python3-apt \
 && apt-get clean \
 && sed -i /pam_loginuid/d /etc/pam.d/sshd \
 && rm -rf /var/lib/apt/lists/* /usr/sbin/policy-rc.d /etc/apt/sources.list /etc/apt/sources.list.d/*
USER dba
RUN ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519 \
 && cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys \
 && echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > ~/.ssh/known_hosts
USER root
