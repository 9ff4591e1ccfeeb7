#!/bin/bash
# machine.sh [init OPTION... | join HOST OPTION... | machine]: boots the container as a whole machine, and shuts it down
# on SIGTERM. runit supervises the services. The arguments count only until the set-up has finished once.
set -eu
here=${0%/*}
volume=/var/lib/postgresql
state=$volume/tenure.d
runtime=/var/local/tenure
export SVDIR=$runtime/services
others=(tenure-machine tenure-pgbouncer tenure-haproxy tenure-etcd)
units=(tenure@main "${others[@]}")

say() { echo "tenure: $*"; }
fail() { echo "Error: $*" >&2; exit 1; }

check() {
  # These would override the files of init, and outlast a rotation or a new address.
  local name sidecar='^(TENURE|PATRONI)_(SCOPE|NAME|NAMESPACE|CONFIGURATION|POOLERS|(ETCD3?|RESTAPI|POSTGRESQL|SUPERUSER|REPLICATION|REWIND|BACKUP|POOLER)_.*)$'
  for name in $(compgen -e); do
    [[ $name =~ $sidecar && -n ${!name} ]] || continue
    fail "$name configures a container that runs only the daemon; init and join take options, or TENURE_SETUP_ variables"
  done
  [ -w $volume ] || fail "uid $(id -u) cannot write to the volume $volume, which belongs to uid $(stat -c %u $volume); start the container once with --user root, which changes the owner"
  for name in $runtime /run/postgresql /tmp; do
    [ -w $name ] || fail "uid $(id -u) cannot write to $name; with --read-only, add --tmpfs $name:uid=999"
  done
  if mountpoint -q /etc/tenure/; then fail "nothing may be mounted at /etc/tenure, which is a part of the volume $volume"; fi
  exec 9< $volume
  flock --nonblock 9 || fail "another container uses this volume"
  if [[ -e $runtime/set-up && ! -e $state/set-up ]]; then
    # This file also stops init in the next container.
    echo "a container with this volume ran $(< $runtime/set-up)" > $volume/former-cluster
    fail "this container ran $(< $runtime/set-up), but its volume has lost that machine; mount the volume, or run tenurectl member remove on another host and start a container with join here"
  fi
}

start_runit() {
  local unit script
  # A container that starts again keeps its files, but its pids are new.
  rm -rf $SVDIR /run/postgresql/.s.PGSQL.*
  ln -sfn $state/etc $runtime/etc
  ln -sfn $state/lib $runtime/lib
  for unit in "${units[@]}"; do
    mkdir -p "$SVDIR/$unit"/{log,control}
    : > "$SVDIR/$unit/down"
    for script in run finish log/run control/{c,t}; do ln -s "$here/service.sh" "$SVDIR/$unit/$script"; done
  done
  (
    # The services need neither the join token nor the first password.
    unset "${!TENURE_SETUP_@}" "${!POSTGRES_@}"
    # A shell's background process ignores SIGINT and SIGQUIT. In a session of its own, Ctrl-C does not reach it.
    exec env --default-signal setsid runsvdir $SVDIR 9<&-
  ) &
  supervisor=$!
  until sv status "${units[@]}" > /dev/null; do
    kill -0 $supervisor
    sleep 0.05
  done
}

# The container's own files outlast the loss of its volume.
remember() { cp $state/set-up $runtime/set-up; }

runs() { [ -s "$SVDIR/$1/supervise/pid" ]; }

shut_down() {
  trap '' TERM INT
  set +e
  [ -z "$setup" ] || { kill "$setup"; wait "$setup"; }
  # The daemon switches over while etcd and the proxies still run.
  sv down tenure@main
  while runs tenure@main; do sleep 0.1; done
  # In a pause, the daemon leaves PostgreSQL running.
  pkill -INT --parent 1 --exact postgres
  while pgrep --parent 1 --exact postgres > /dev/null; do sleep 0.1; done
  # etcd hands over its leadership at once, and would then wait for its clients.
  sv -w 1 force-stop "${others[@]}" > /dev/null
  exit "$1"
}

set_up() {
  local status=0
  [ "${1:-machine}" != machine ] || set -- __setup-from-variables
  tenurectl "$@" <&0 9<&- &
  setup=$!
  wait $setup || status=$?
  setup=
  if [ -e $state/set-up ]; then remember && return; fi
  : > $SVDIR/.failed
  # tenure-health --wait would otherwise end with the container, and print nothing.
  [ -e $state/lib/services ] || { sleep 2 && shut_down $status; }
  # The cluster may already depend on this machine's etcd member, and docker exec needs a running container.
  xargs sv up < $state/lib/services
  say "the set-up has not finished. The services keep running; restart the container to continue"
}

# Logs the options that differ from the machine. The container starts in any case, and a dry run can change nothing.
compare_options() {
  [ -e $state/etc/machine.yml ] || return 0
  if [ "${1:-machine}" != machine ]; then
    tenurectl "$1" --dry-run "${@:2}"
  elif [ -n "${TENURE_SETUP_SCOPE:-}${TENURE_SETUP_JOIN:-}${TENURE_SETUP_STANDBY_OF:-}${TENURE_SETUP_RESTORE_FROM:-}" ]; then
    TENURE_SETUP_DRY_RUN=true tenurectl __setup-from-variables
  fi 2>&1 | sed 's/^Error:/Warning:/; /^Warning:/!d' >&2
}

[ "$(id -u)" != 0 ] || exec "$here/change-owner.sh" "$@"
umask 077
check
[ ! -e $state/set-up ] || remember
setup=
start_runit
trap 'shut_down 0' TERM INT
trap 'sv hup tenure@main' HUP
if [ -e $state/etc/left.json ]; then
  say "this machine is out of service; to use it again, run tenurectl init or join with docker exec"
elif [ -e $state/set-up ]; then
  say "starting $(< $state/set-up); the volume is set up, so the options of init and join have no effect"
  compare_options "$@" < /dev/null > /dev/null 9<&- &
  # The list is missing if the directory was lost, or if a set-up after leave was interrupted.
  mkdir -p $state/lib
  if [ -e $state/lib/services ]; then xargs sv up < $state/lib/services; else tenurectl update-services || true; fi
else
  set_up "$@"
fi
# A trapped signal also ends the wait.
while kill -0 $supervisor 2> /dev/null; do wait $supervisor || true; done
say "runsvdir has exited"
shut_down 1
