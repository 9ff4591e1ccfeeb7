# The tutorial's machine, able to install and run the arm64 .deb. PostgreSQL, etcd, HAProxy and Perl stay native.
ARG BASE
FROM ${BASE}
RUN dpkg --add-architecture arm64 \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends libc6:arm64 libatomic1:arm64 libgcc-s1:arm64 libstdc++6:arm64 \
 && apt-get download qemu-user \
 && dpkg-deb --fsys-tarfile qemu-user_*.deb | tar -x ./usr/bin/qemu-aarch64 \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/* qemu-user_*.deb
# With their usual priority, two emulated daemons leave no processor time for join and tenure-machine.
RUN mkdir /etc/systemd/system/tenure@.service.d \
 && printf '[Service]\nNice=0\n' > /etc/systemd/system/tenure@.service.d/emulation.conf
