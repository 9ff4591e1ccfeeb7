#!/bin/bash
# runit's run, finish, log/run and control/* for each service of a machine. src/machines/system/services.ts has the same as systemd units.
etc=/etc/tenure
bin=/usr/lib/tenure/bin
service=$PWD
unit=${service##*/}

if [ "$unit" = log ]; then
  service=${service%/log}
  # A container cannot read its own output, so tenurectl report gets a copy. A failure to write it is ignored.
  exec perl -pe '
    BEGIN { ($unit, $folder) = splice @ARGV; $| = 1; umask 077; mkdir $folder; $path = "$folder/$unit" }
    rename $path, "$path.1" if -s $path > 1e6;
    if (open my $copy, ">>", $path) {
      my @time = gmtime;
      syswrite $copy, sprintf "%d-%02d-%02dT%02d:%02d:%02dZ %s", $time[5] + 1900, $time[4] + 1, @time[3, 2, 1, 0], $_;
    }
    s/^/$unit: /' "${service##*/}" "${service%/*/*}/logs"
fi
exec 2>&1

# sv cont would not reach HAProxy's worker.
[ "${0##*/}" != c ] || exec kill -CONT -- "-$(< group)" 2> /dev/null

if [ "${0##*/}" = t ]; then
  # After SIGTERM alone, PgBouncer would wait for all its clients. The failure makes runit send SIGTERM next.
  [ "$unit" != tenure-pgbouncer ] || kill -INT "$(< supervise/pid)"
  exit 1
fi

if [ "${0##*/}" = finish ]; then
  # PostgreSQL and the guard have sessions of their own, and outlive the daemon.
  [ ! -s group ] || kill -KILL -- "-$(< group)" 2> /dev/null
  : > group
  # For tenure-health --wait. With 75, tenure-machine asks for a restart.
  [[ $1 == 0 || $1 == 75 ]] || echo $(($(cat failures 2> /dev/null) + 1)) > failures
  # On a removed machine, etcd and tenure-machine decide themselves when the cluster no longer needs them.
  if [[ -e $etc/removed && $1 == [03] ]]; then sv down "$service"; fi
  exit 0
fi

[ ! -e $etc/left.json ] || exit 3
[[ ! -e $etc/removed || $unit == tenure-etcd || $unit == tenure-machine ]] || exit 3
case $unit in
  tenure-etcd) set -- $bin/tenure-etcd $etc/etcd.yml ;;
  tenure-machine) set -- $bin/tenurectl serve-machine ;;
  tenure@main) set -- $bin/tenure $etc/main.yml ;;
  tenure-haproxy) set -- /usr/sbin/haproxy -W -f $etc/haproxy.cfg ;;
  tenure-pgbouncer) set -- $bin/tenure-pgbouncer $etc/pgbouncer.ini ;;
esac
echo $$ > group
# Docker's limit is 1024 on some hosts, and a billion on others.
ulimit -n 65536 2> /dev/null
cd /
exec setsid "$@"
