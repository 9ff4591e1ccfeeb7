#!/bin/bash
# Applies POSTGRES_USER, POSTGRES_PASSWORD, POSTGRES_DB and /docker-entrypoint-initdb.d to a new cluster.
#   sidecar DSN, machine DSN   as bootstrap.post_bootstrap; the daemon discards the cluster unless this succeeds
#   check                      checks the variables, and prints the role that gets the password
#   check-sidecar              checks them before a sidecar's daemon starts
#   application                creates a sidecar's APPLICATION_USER and APPLICATION_DB in an existing cluster
#   save, forget               checks and keeps the variables for `machine`, outside the volume; deletes them
set -eo pipefail
shopt -s nullglob
readonly initdb_folder=/docker-entrypoint-initdb.d initdb_variables=/var/local/tenure/initdb.variables

# After this exit code, the daemon does not repeat the bootstrap until it is restarted.
fail() { echo "$*" >&2; exit 78; }

read_variables() {
  local name file
  for name in POSTGRES_{USER,PASSWORD,DB,INITDB_ARGS}; do
    file=${name}_FILE
    [ -n "${!file}" ] || continue
    [ -z "${!name}" ] || fail "set either $name or $file, not both"
    [[ -r ${!file} && ! -d ${!file} ]] || fail "$file: uid $UID cannot read the file ${!file}"
    export "$name=$(< "${!file}")"
    [ -n "${!name}" ] || fail "$file: ${!file} is empty"
    unset "$file"
  done
  export POSTGRES_USER=${POSTGRES_USER:-${1:-postgres}}
  export POSTGRES_DB=${POSTGRES_DB:-$POSTGRES_USER} POSTGRES_PASSWORD=$POSTGRES_PASSWORD
}

# check_names ROLE-VARIABLE DATABASE-VARIABLE
check_names() {
  local LC_ALL=C name
  for name; do
    [[ ${!name} =~ ^[^[:cntrl:]]{0,63}$ ]] || fail "$name must have at most 63 bytes, and no control characters"
  done
  [[ ! ${!1} =~ ^(replicator|rewinder|tenure_pgbouncer|public|none|pg_.*)$ ]] || fail "$1: the name ${!1} is reserved"
}

check_variables() {
  local name
  local usual='^( *(-k|--data-checksums|(-e ?|--encoding[= ])utf-?8|--auth-host[= ]scram-sha-256|--locale[= ]c\.utf-?8))* *$'
  check_names POSTGRES_USER POSTGRES_DB
  [[ $POSTGRES_USER == "${1:-postgres}" || -n $POSTGRES_PASSWORD ]] || fail "POSTGRES_USER needs POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE"
  [[ ${POSTGRES_INITDB_ARGS,,} =~ $usual ]] \
    || fail "POSTGRES_INITDB_ARGS is not supported: a new cluster has UTF8, C.UTF-8 and checksums. For another locale, run CREATE DATABASE in $initdb_folder"
  [ "${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" = scram-sha-256 ] \
    || fail "POSTGRES_HOST_AUTH_METHOD must be scram-sha-256 or unset; other rules belong in postgresql.pg_hba"
  [ -z "$POSTGRES_INITDB_WALDIR" ] || fail "POSTGRES_INITDB_WALDIR is not supported; unset it"
  for name in $initdb_folder $initdb_folder/*.{sh,sql,sql.gz,sql.xz,sql.zst}; do
    [[ -r $name || ! (-e $name || -L $name) ]] || fail "uid $UID cannot read $name"
  done
}

check_application() {
  local file=$APPLICATION_PASSWORD_FILE
  check_names APPLICATION_USER APPLICATION_DB
  [[ ! -e $file || (-r $file && ! -d $file) ]] || fail "APPLICATION_PASSWORD_FILE: uid $UID cannot read the file $file"
}

# daemon_variable NAME DEFAULT: the value that the daemon takes from TENURE_NAME or its other forms.
daemon_variable() {
  local name file
  for name in {TENURE,PATRONI}_$1; do
    file=${name}_FILE
    if [ -n "${!name}" ]; then printenv "$name" && return; fi
    if [[ -f ${!file} && -r ${!file} ]]; then cat "${!file}" && return; fi
  done
  printf %s "$2"
}

# The defaults are those of tenure.yml. With a file of the user's own, only the bootstrap can make these checks.
check_sidecar() {
  local superuser data
  superuser=$(daemon_variable SUPERUSER_USERNAME postgres)
  data=$(daemon_variable POSTGRESQL_DATA_DIR /var/lib/postgresql/data)
  [[ ! -e $data/PG_VERSION && ! -e $data.tenure ]] || return 0
  read_variables "$superuser"
  check_variables "$superuser"
  check_application
  check_pgdata "$data"
  [[ $POSTGRES_USER != "$superuser" || -z $POSTGRES_PASSWORD ]] \
    || [ "$POSTGRES_PASSWORD" = "$(daemon_variable SUPERUSER_PASSWORD "$POSTGRES_PASSWORD")" ] || fail_on_two_passwords
}

check_pgdata() {
  [[ -z $PGDATA || $(realpath -m "$PGDATA") == "$(realpath -m "$1")" ]] || fail "PGDATA is not supported; set TENURE_POSTGRESQL_DATA_DIR instead"
}

fail_on_two_passwords() { fail "POSTGRES_PASSWORD and TENURE_SUPERUSER_PASSWORD differ, and both are for the role $POSTGRES_USER"; }

as_superuser() { psql -XAtq --set ON_ERROR_STOP=1 --dbname "$initdb_dsn" "$@"; }

# Sourced scripts for the postgres image call it by this name.
docker_process_sql() { PGUSER=$POSTGRES_USER PGDATABASE=$POSTGRES_DB psql -Xw --set ON_ERROR_STOP=1 "$@"; }

# create_role_and_database ROLE PASSWORD DATABASE [ATTRIBUTE]: existing ones stay unchanged, except for a superuser's password.
create_role_and_database() {
  ROLE=$1 PASSWORD=$2 DATABASE=$3 as_superuser --set attribute="$4" << 'SQL'
SET log_statement = none;
SET log_min_duration_statement = -1;
SET log_min_error_statement = panic;
SET pg_stat_statements.track_utility = off;
\set role `printenv ROLE`
\set database `printenv DATABASE`
\set password `printenv PASSWORD`
SELECT format('CREATE ROLE %I LOGIN %s PASSWORD %L', :'role', :'attribute', nullif(:'password', ''))
  WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'role') \gexec
SELECT format('ALTER ROLE %I PASSWORD %L', :'role', :'password') WHERE :'attribute' = 'SUPERUSER' AND :'password' <> '' \gexec
SELECT format('CREATE DATABASE %I OWNER %I', :'database', :'role')
  WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'database') \gexec
SQL
}

create_application() {
  local role=${APPLICATION_USER-app} password=$APPLICATION_PASSWORD file=$APPLICATION_PASSWORD_FILE
  [ -n "$role" ] || return 0
  # A secrets folder or Secret of an earlier release lacks the file.
  [ ! -e "$file" ] || password=$(< "$file")
  [ -n "$password" ] || echo "no application password${file:+ in $file}; set one for $role in psql"
  create_role_and_database "$role" "$password" "${APPLICATION_DB:-$role}"
}

# edit_rules SED-SCRIPT: returns when new sessions get the edited pg_hba.conf.
edit_rules() {
  local before now
  sed -i --follow-symlinks "$1" "$(as_superuser -c 'SHOW hba_file')"
  before=$(as_superuser -c 'SELECT pg_conf_load_time() WHERE pg_reload_conf()')
  while now=$(as_superuser -c 'SELECT pg_conf_load_time()') && [ "$now" = "$before" ]; do sleep 0.05; done
}

# One shell for all, so that a sourced script can set variables for the next. Descriptor 8 gets each name, and then "done".
run_scripts() {
  local script psql=(docker_process_sql)
  set -- $initdb_folder/*
  shopt -u nullglob
  set -e
  for script; do
    echo "$script" >&8
    echo "$script:"
    case $script in
      *.sh) if [ -x "$script" ]; then "$script"; else source "$script"; fi ;;
      *.sql) docker_process_sql --quiet --file "$script" ;;
      *.sql.gz) gzip -dc < "$script" | docker_process_sql --quiet ;;
      *.sql.xz) xz -dc < "$script" | docker_process_sql --quiet ;;
      *.sql.zst) zstd -dc < "$script" | docker_process_sql --quiet ;;
      *) echo "skipped, because of its suffix" ;;
    esac 8>&-
  done
  echo done >&8
}

initialize() {
  local mark='# until initdb.sh has finished' last errors
  # Scripts log in as any role through the socket. Applications must not see a half-initialized database.
  edit_rules "1i local all all trust $mark\nhost postgres all samehost scram-sha-256 $mark\nhost all all all reject $mark"
  create_role_and_database "$POSTGRES_USER" "$POSTGRES_PASSWORD" "$POSTGRES_DB" SUPERUSER
  IFS='|' read -r PGHOST PGPORT PGDATA < <(as_superuser -c "SELECT split_part(current_setting('unix_socket_directories'), ',', 1),
    current_setting('port'), current_setting('data_directory')")
  export PGHOST PGPORT PGDATA
  errors=$(mktemp)
  # Within a condition, the scripts' failures would be ignored.
  set +e
  { last=$(run_scripts 8>&1 >&7 7>&- 2> "$errors"); } 7>&1
  set -e
  last=${last##*$'\n'}
  if [ "$last" != done ]; then
    # bash 5.2 adds a message about its own internals when a sourced script fails.
    sed -i /pop_var_context/d "$errors"
    last="$last failed or called exit; correct it, and restart the container. $(tail -n 3 "$errors")"
    rm "$errors"
    fail "$last"
  fi
  cat "$errors"
  rm "$errors"
  edit_rules "/$mark\$/d"
}

bootstrap() {
  local superuser scripts=($initdb_folder/*)
  superuser=$(as_superuser -c 'SELECT current_user')
  read_variables "$superuser"
  check_variables "$superuser"
  if [[ $1 == sidecar && $POSTGRES_USER == "$superuser" && -n $POSTGRES_PASSWORD ]]; then
    PGPASSWORD=$POSTGRES_PASSWORD as_superuser -c '' 2> /dev/null || fail_on_two_passwords
  fi
  check_pgdata "$(as_superuser -c 'SHOW data_directory')"
  if [[ -n $POSTGRES_PASSWORD || $POSTGRES_DB != "$superuser" || ${#scripts[@]} != 0 ]]; then initialize; fi
}

readonly initdb_dsn=${2:-postgres}
case $1 in
  check | save)
    read_variables
    check_variables
    [ -z "$PGDATA" ] || fail "PGDATA is not supported for a new cluster; unset it, or use --data-dir"
    if [ "$1" = save ]; then
      umask 077
      declare -p "${!POSTGRES_@}" > $initdb_variables
    fi
    echo "${POSTGRES_PASSWORD:+$POSTGRES_USER}"
    ;;
  forget) rm -f $initdb_variables ;;
  machine)
    if [ ! -e $initdb_variables ]; then
      [ -e /var/lib/postgresql/tenure.d/set-up ] || fail "init has not accepted its options and variables; correct them, and restart the container"
      exit 0
    fi
    source $initdb_variables
    bootstrap machine
    ;;
  sidecar)
    [ -z "$ENCRYPTION_UNDECIDED" ] \
      || fail "a new cluster needs its CA at /run/encryption (docs/guide/containers.md), or else TENURE_ENCRYPTION=none to send passwords and rows in plain text"
    check_application
    bootstrap sidecar
    # Last, because it leaves alone a role or database that a script has created.
    create_application
    ;;
  check-sidecar) check_sidecar ;;
  application) create_application ;;
  *) fail "usage: initdb.sh check | check-sidecar | application | save | forget | machine DSN | sidecar DSN" ;;
esac
