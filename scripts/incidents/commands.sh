# The commands of a real machine, for a machine of the lab. shell.ts sets ROOT, MACHINE, PORT and CONTROL.

# Everything in the lab belongs to one user.
sudo() {
  case $1 in -u | -iu) shift 2 ;; esac
  "$@"
}

# A machine of the lab has its own socket folder and port, which options can still override.
psql() {
  PGHOST=${PGHOST:-$ROOT/var/run/postgresql} PGPORT=${PGPORT:-$PORT} command psql "$@"
}

tenurectl() {
  case " $* " in
    ' -c '* | *' --root '*) command tenurectl "$@" ;;
    ' '@(certificate|connection|join-token|leave|member|migrate-config|recover|reindex|renew-pools|rotate|secret)' '*)
      command tenurectl "$@" --root "$ROOT" ;;
    *) command tenurectl -c "$ROOT/etc/tenure/main.yml" "$@" ;;
  esac
}

systemctl() {
  curl -sS --fail-with-body --unix-socket "$CONTROL" --data-binary "systemctl $MACHINE $*" http://localhost/
}

# Shows the last 200 lines of each unit that is named, and ignores the other options.
journalctl() {
  for word; do
    word=${word#--unit=}
    word=${word%.service}
    case $word in
      tenure@main) tail -n 200 "$ROOT/tenure.log" ;;
      tenure-machine) tail -n 200 "$ROOT/tenurectl.log" ;;
      tenure-haproxy) tail -n 200 "$ROOT/haproxy.log" ;;
      tenure-etcd | tenure-pgbouncer) tail -n 200 "$ROOT/$word.log" ;;
      'tenure*') tail -n 40 "$ROOT"/*.log ;;
    esac
  done
}
