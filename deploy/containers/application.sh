#!/bin/sh
# application.sh [DSN]: creates an unprivileged role and its database on the primary. Existing ones stay unchanged.
# docs/guide/containers.md describes the APPLICATION_* variables.
set -eu
export APPLICATION_USER="${APPLICATION_USER-app}"
[ -n "$APPLICATION_USER" ] || exit 0
export APPLICATION_DB="${APPLICATION_DB:-$APPLICATION_USER}" APPLICATION_PASSWORD="${APPLICATION_PASSWORD:-}"
# A secrets folder or Secret of an earlier release lacks the file.
if [ -e "${APPLICATION_PASSWORD_FILE:-}" ]; then APPLICATION_PASSWORD=$(cat "$APPLICATION_PASSWORD_FILE"); fi
[ -n "$APPLICATION_PASSWORD" ] \
  || echo "no application password${APPLICATION_PASSWORD_FILE:+ in $APPLICATION_PASSWORD_FILE}; set one for $APPLICATION_USER in psql"

psql -Xq --set ON_ERROR_STOP=1 --dbname "${1:-postgres}" << 'SQL'
SET log_statement = none;
SET log_min_duration_statement = -1;
SET log_min_error_statement = panic;
SET pg_stat_statements.track_utility = off;
\set role `printenv APPLICATION_USER`
\set database `printenv APPLICATION_DB`
\set password `printenv APPLICATION_PASSWORD`
SELECT format('CREATE ROLE %I LOGIN PASSWORD %L', :'role', nullif(:'password', ''))
  WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'role') \gexec
SELECT format('CREATE DATABASE %I OWNER %I', :'database', :'role')
  WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'database') \gexec
SQL
