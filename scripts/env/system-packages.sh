#!/bin/sh
# Installs the programs that tests, demo and drill start by themselves: PostgreSQL >= 13, etcd, HAProxy, PgBouncer.
# With names (wrk, patroni), these too. Does nothing when they are there. Their services stay off: we only want the binaries.
# --optional NAME...: fails rather than ask for a password.
set -eu

missing() {
  found=
  for bin in /usr/lib/postgresql/*/bin; do
    version=${bin#/usr/lib/postgresql/}; version=${version%/bin}
    case $version in
      '' | *[!0-9]*) ;;
      *) if [ "$version" -ge 13 ] && [ -x "$bin/postgres" ] && [ -x "$bin/pg_basebackup" ] && [ -x "$bin/pg_rewind" ]; then found="$found $version"; fi ;;
    esac
  done
  [ -n "$found" ] || echo postgresql
  command -v etcd > /dev/null || echo etcd-server
  command -v etcdctl > /dev/null || echo etcd-client
  command -v haproxy > /dev/null || [ -x /usr/sbin/haproxy ] || echo haproxy
  command -v pgbouncer > /dev/null || [ -x /usr/sbin/pgbouncer ] || echo pgbouncer
  command -v setpriv > /dev/null || echo util-linux
  for package in $also; do
    case $package in
      iproute2) program=ip ;;
      iputils-ping) program=ping ;;
      vde-switch) program=vde_switch ;;
      vde-wirefilter) program=wirefilter ;;
      default-jdk-headless) program=javac ;;
      libpostgresql-jdbc-java) [ -e /usr/share/java/postgresql.jar ] || echo "$package"; continue ;;
      libatomic1) /sbin/ldconfig -p | grep -q 'libatomic\.so\.1' || echo "$package"; continue ;;
      pg_cron)
        for version in $found; do [ -e "/usr/lib/postgresql/$version/lib/pg_cron.so" ] || echo "postgresql-$version-cron"; done
        continue ;;
      wal2json)
        for version in $found; do [ -e "/usr/lib/postgresql/$version/lib/wal2json.so" ] || echo "postgresql-$version-wal2json"; done
        continue ;;
      bash-completion) [ -e /usr/share/bash-completion/bash_completion ] || echo "$package"; continue ;;
      python3-*) [ -d "/usr/lib/python3/dist-packages/${package#python3-}" ] || echo "$package"; continue ;;
      *) program=$package ;;
    esac
    PATH=$PATH:/usr/sbin command -v "$program" > /dev/null || echo "$package"
  done
  case " $also " in *' gcc '*) [ -e /usr/include/stdio.h ] || echo libc6-dev ;; esac
  # Patroni's package is content with the client of any store.
  case " $also " in *' patroni '*) [ -d /usr/lib/python3/dist-packages/etcd ] || echo python3-etcd ;; esac
}

why() {
  case $1 in
    postgresql) echo "the database server, of which each node runs one" ;;
    etcd-server) echo "etcd, which holds the leader key" ;;
    etcd-client) echo "etcdctl, with which tests look into etcd" ;;
    haproxy) echo "HAProxy, which sends clients to the primary" ;;
    pgbouncer) echo "PgBouncer, which holds clients during a switchover" ;;
    keepalived) echo "keepalived, which moves a virtual IP address in the routing benchmark" ;;
    iproute2) echo "ip, which creates the network namespaces of the lab's machines" ;;
    iptables) echo "iptables, which drops packets inside those namespaces" ;;
    vde-switch | vde-wirefilter) echo "which give the links between those namespaces a delay" ;;
    iputils-ping) echo "ping, which measures that delay" ;;
    curl) echo "curl, with which tenure-vip checks the daemon" ;;
    libatomic1) echo "a library that Node.js needs" ;;
    patroni) echo "Patroni, beside which a cluster is tested while it changes over" ;;
    python3-etcd) echo "what Patroni needs for etcd" ;;
    pgbackrest) echo "pgBackRest, with which WAL archiving and backups are tested" ;;
    openssl) echo "OpenSSL, which creates certificates" ;;
    postgresql-*-cron) echo "pg_cron, whose jobs an imported or restored copy must not run on its source" ;;
    postgresql-*-wal2json) echo "wal2json, with which a consumer's slot is tested through maintenance" ;;
    pgloader) echo "pgloader, which imports SQLite databases" ;;
    python3-django | python3-psycopg2) echo "Django and its driver, which are tested on an imported database" ;;
    python3-sqlalchemy | libpostgresql-jdbc-java | default-jdk-headless) echo "with which the printed connection settings are tested" ;;
    spin) echo "Spin, which checks the model of a takeover" ;;
    gcc | libc6-dev) echo "the C compiler that Spin needs" ;;
    rpm) echo "rpmbuild, which builds the .rpm of a release" ;;
    wrk) echo "wrk, with which the bench asks for health checks" ;;
    chromium) echo "Chromium, in which the dashboard is tested" ;;
    prometheus) echo "Prometheus, with which the alert rules are tested" ;;
    zsh | bash-completion) echo "with which the completion of tenurectl is tested" ;;
    util-linux) echo "setpriv, with which root runs all this as an unprivileged user" ;;
  esac
}

# While packages are installed: no service is started, no default PostgreSQL cluster is made.
# Both settings are put back as they were.
quiet_install() {
  policy=/usr/sbin/policy-rc.d
  cluster_conf=/etc/postgresql-common/createcluster.d/tenure-no-cluster.conf
  restore() {
    rm -f "$cluster_conf" "$policy"
    if [ -e "$policy.before-tenure" ]; then mv "$policy.before-tenure" "$policy"; fi
  }
  trap restore EXIT
  trap 'exit 130' INT TERM
  if [ -e "$policy" ] && [ ! -e "$policy.before-tenure" ]; then mv "$policy" "$policy.before-tenure"; fi
  printf '#!/bin/sh\nexit 101\n' > "$policy"
  chmod 755 "$policy"
  mkdir -p "$(dirname "$cluster_conf")"
  echo 'create_main_cluster = false' > "$cluster_conf"

  installed_before=$(dpkg-query -W -f '${Package} ${db:Status-Status}\n' 2> /dev/null | sed -n 's/ installed$//p')
  export DEBIAN_FRONTEND=noninteractive
  output=$(mktemp)
  if ! { apt-get -q update && apt-get -q install -y --no-install-recommends "$@"; } > "$output" 2>&1; then
    cat "$output" >&2
    rm -f "$output"
    return 1
  fi
  rm -f "$output"
  command -v systemctl > /dev/null || return 0
  for pair in postgresql-common:postgresql etcd-server:etcd haproxy:haproxy docker.io:docker patroni:patroni prometheus:prometheus \
    pgbouncer:pgbouncer keepalived:keepalived; do
    package=${pair%:*}
    unit=${pair#*:}
    echo "$installed_before" | grep -qx "$package" && continue # a service of yours stays as it is
    dpkg-query -W "$package" > /dev/null 2>&1 || continue
    systemctl disable "$unit" > /dev/null 2>&1 || true
  done
}

if [ "${1:-}" = --install ]; then
  shift
  quiet_install "$@"
  exit 0
fi

no_password=
if [ "${1:-}" = --optional ]; then
  shift
  no_password=-n
fi
also=$*
packages=$(missing)
[ -n "$packages" ] || exit 0
packages=$(echo $packages)
echo "system packages: installing from this machine's Debian repositories (services stay off):" >&2
for package in $packages; do echo "  $package: $(why "$package")" >&2; done

by_hand="Install them yourself, as root:
  apt-get update && apt-get install -y --no-install-recommends $packages
and then run the same command again."
if ! command -v apt-get > /dev/null; then
  echo "system packages: no apt-get here (needed: Debian 12 or newer). $by_hand" >&2
  exit 1
fi
if [ "$(id -u)" = 0 ]; then
  sh "$0" --install $packages
elif command -v sudo > /dev/null; then
  sudo $no_password sh "$0" --install $packages || { echo "system packages: sudo did not install them. $by_hand" >&2; exit 1; }
else
  echo "system packages: neither root nor sudo. $by_hand" >&2
  exit 1
fi
still=$(echo $(missing))
[ -z "$still" ] || { echo "system packages: still missing after the installation: $still. $by_hand" >&2; exit 1; }
