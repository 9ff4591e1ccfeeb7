#!/bin/sh
# Runs in rpm.Dockerfile: rearranges Debian's PostgreSQL as the PostgreSQL project's RPMs install it.
set -eu
[ -e /.dockerenv ] || { echo 'rhel-layout.sh deletes databases, and runs only in a container' >&2; exit 1; }
version=$(ls /usr/lib/postgresql)
bin=/usr/pgsql-$version/bin

systemctl disable postgresql etcd haproxy
dpkg -L postgresql-common postgresql-client-common | grep -E '^/usr/(s?bin/|lib/systemd/.*/|lib/tmpfiles.d/).' | xargs rm -f
rm -rf /etc/postgresql /var/lib/postgresql /var/log/postgresql /etc/apt /etc/os-release
printf 'ID="rocky"\nID_LIKE="rhel centos fedora"\nVERSION_ID="9"\n' > /etc/os-release
ln -sf bash /usr/bin/sh

mv "/usr/lib/postgresql/$version" "${bin%/bin}"
ln -sf "$bin/psql" "$bin/pg_basebackup" "$bin/pg_dump" "$bin/pg_restore" /usr/bin/
install -d -o postgres -g postgres -m 700 /var/lib/pgsql "/var/lib/pgsql/$version" "/var/lib/pgsql/$version/data"
usermod --home /var/lib/pgsql postgres
echo 'd /run/postgresql 0755 postgres postgres -' > "/usr/lib/tmpfiles.d/postgresql-$version.conf"
echo 'logging_collector = on' >> "/usr/share/postgresql/$version/postgresql.conf.sample"
cat > "/usr/lib/systemd/system/postgresql-$version.service" << UNIT
[Service]
Type=notify
User=postgres
ExecStart=$bin/postgres -D /var/lib/pgsql/$version/data
KillMode=mixed
KillSignal=SIGINT

[Install]
WantedBy=multi-user.target
UNIT

# rpm does not know what dpkg has installed.
cat > /tmp/base.spec << 'SPEC'
Name: base
Version: 9
Release: 1
Summary: Stands in for the packages of RHEL 9
License: MIT
BuildArch: noarch
Provides: system-release = 9, glibc = 2.34, libatomic, libgcc, libstdc++ = 11, /bin/sh, bash, coreutils, findutils, grep, openssl, util-linux
Provides: perl-interpreter, perl(Config), perl(Fcntl), perl(POSIX), perl(Socket)
%description
%files
SPEC
rpmbuild -bb --define '_topdir /tmp/rpm' /tmp/base.spec
rpm -i /tmp/rpm/RPMS/noarch/base-*.rpm
