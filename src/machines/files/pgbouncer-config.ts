/** pgbouncer.ini, and the SQL with which PgBouncer looks up its clients' passwords. */
import { hostPort, localAddress } from '../layout.ts';
import type { Machine } from '../settings.ts';

export const PGBOUNCER_ROLE = 'tenure_pgbouncer';

/** Runs in every database, because PgBouncer before 1.19 asks the one that its client names. */
export const LOOKUP_SQL = `CREATE SCHEMA IF NOT EXISTS ${PGBOUNCER_ROLE};
CREATE OR REPLACE FUNCTION ${PGBOUNCER_ROLE}.credentials(wanted text) RETURNS TABLE (username name, password text)
  LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
  AS 'SELECT usename, passwd FROM pg_shadow WHERE usename = wanted AND (valuntil IS NULL OR valuntil > now())';
REVOKE ALL ON FUNCTION ${PGBOUNCER_ROLE}.credentials FROM PUBLIC;
GRANT USAGE ON SCHEMA ${PGBOUNCER_ROLE} TO ${PGBOUNCER_ROLE};
GRANT EXECUTE ON FUNCTION ${PGBOUNCER_ROLE}.credentials TO ${PGBOUNCER_ROLE}`;

export function poolerUrls({ layout, ports }: Machine, addresses: readonly string[]): string[] {
  const tls = `sslmode=verify-full&sslrootcert=${encodeURI(layout.caCert).replaceAll('+', '%2B')}`;
  return addresses.map(
    (host) => `postgresql://${PGBOUNCER_ROLE}@${hostPort(host, ports.pgbouncer)}/pgbouncer?${tls}`,
  );
}

export function pgbouncerConfig({ address, layout, ports }: Machine): string {
  const route = `host=${localAddress(address)} port=${ports.primary}`;
  return `; PgBouncer in front of this machine's HAProxy. After a change, run: systemctl reload tenure-pgbouncer

[databases]
* = ${route}
; Tenure tests the route through this entry before it resumes the others after a switchover.
tenure_probe = ${route} dbname=postgres user=${PGBOUNCER_ROLE}

[pgbouncer]
listen_addr = ${address}
listen_port = ${ports.pgbouncer}
unix_socket_dir =

; Clients log in with their PostgreSQL passwords.
auth_type = scram-sha-256
auth_file = ${layout.pgbouncerUsers}
auth_user = ${PGBOUNCER_ROLE}
auth_query = SELECT * FROM ${PGBOUNCER_ROLE}.credentials($1)
admin_users = ${PGBOUNCER_ROLE}

client_tls_sslmode = require
client_tls_cert_file = ${layout.cert}
client_tls_key_file = ${layout.key}
server_tls_sslmode = verify-ca
server_tls_ca_file = ${layout.caCert}

; A pause for a switchover needs transaction pooling.
pool_mode = transaction
max_client_conn = 1000
default_pool_size = 20
; The default of 15 s would be added to every failover.
server_login_retry = 0.1

tcp_keepidle = 30
tcp_keepintvl = 10
tcp_keepcnt = 3
ignore_startup_parameters = extra_float_digits
log_connections = 0
log_disconnections = 0
`;
}
