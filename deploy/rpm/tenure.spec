# Packs the files that scripts/build/packagers.sh has laid out in tenure_root. The scriptlets are those of the .deb,
# with rpm's arguments translated to dpkg's.

# Nothing is stripped or rewritten.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w3.zstdio
%global _binary_filedigest_algorithm 8
# Two builds give the same file.
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: tenure
Version: %{tenure_version}
Release: 1
Summary: PostgreSQL high availability with etcd, compatible with Patroni
License: MIT AND Apache-2.0 AND BSD-3-Clause AND ISC
AutoReqProv: no
Requires: glibc >= 2.28, libatomic, libgcc, libstdc++ >= 8, bash, coreutils, findutils, grep, openssl, util-linux
Requires: perl-interpreter, perl(Config), perl(Fcntl), perl(POSIX), perl(Socket)
Suggests: postgresql-server, etcd, haproxy, pgbackrest, pgbouncer, pgloader, bash-completion

%description
Tenure runs beside each PostgreSQL server, elects a primary through etcd and
fails over when the primary is lost. This package contains the daemon, the
tenurectl client, a systemd unit and a private copy of Node.js.

%install
mkdir -p "%{buildroot}"
cp -a "%{tenure_root}/." "%{buildroot}"

%post
# The package does not own this directory: init gives it to postgres, and rpm would reset that at each upgrade.
[ -d /etc/tenure ] || mkdir -m 755 /etc/tenure
if [ "$1" = 1 ]; then set -- configure ''; else set -- configure earlier; fi
%include %{_sourcedir}/postinst

%preun
[ "$1" = 0 ] || exit 0
set -- remove
%include %{_sourcedir}/prerm

%postun
[ "$1" = 0 ] || exit 0
rmdir /etc/tenure 2> /dev/null || true
set -- remove
%include %{_sourcedir}/postrm

%files
%defattr(-, root, root, -)
%config(noreplace) /etc/dnf/protected.d/tenure.conf
/usr/bin/*
/usr/lib/systemd/system/*
/usr/lib/tenure
%ghost /usr/lib/tenure/dist/build-*/lib/*.compiled
/usr/share/bash-completion/completions/tenurectl
/usr/share/zsh/site-functions/_tenurectl
%doc /usr/share/doc/tenure
