# Creates the role and the function with which PgBouncer looks up its clients' passwords.
PGPASSWORD=$(cat /etc/passwords/superuser)
export PGPASSWORD
until pg_isready; do sleep 2; done
psql -X --single-transaction --set ON_ERROR_STOP=1 --file - << 'SQL'
SET log_statement = none;
SET log_min_duration_statement = -1;
SET log_min_error_statement = panic;
SET pg_stat_statements.track_utility = off;
\set password `cat /etc/passwords/pgbouncer`
SELECT 'CREATE ROLE pgbouncer_admin' WHERE to_regrole('pgbouncer_admin') IS NULL \gexec
ALTER ROLE pgbouncer_admin LOGIN PASSWORD :'password';
CREATE SCHEMA IF NOT EXISTS pgbouncer;
CREATE OR REPLACE FUNCTION pgbouncer.credentials(wanted text) RETURNS TABLE (username name, password text)
  LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
  AS 'SELECT usename, passwd FROM pg_shadow WHERE usename = wanted AND (valuntil IS NULL OR valuntil > now())';
REVOKE ALL ON FUNCTION pgbouncer.credentials FROM PUBLIC;
GRANT USAGE ON SCHEMA pgbouncer TO pgbouncer_admin;
GRANT EXECUTE ON FUNCTION pgbouncer.credentials TO pgbouncer_admin;
SQL

# A PgBouncer that tried the role before it existed refuses the next client, and only then logs in again.
PGPASSWORD=$(cat /etc/passwords/pgbouncer)
for proxy in $PROXIES; do
  for _ in 1 2 3 4 5; do
    psql -X "host=$proxy port=6432 user=pgbouncer_admin dbname=postgres connect_timeout=5 keepalives_idle=4 keepalives_interval=2 tcp_user_timeout=10000" -c SELECT && break
    sleep 1
  done
done
