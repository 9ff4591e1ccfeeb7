/** The connection settings in each driver's own syntax. Each passes over a machine that is off. Pure. */
import { isIPv6 } from 'node:net';
import { stringify } from 'yaml';
import { ipv6Groups } from '../../../base/net/networks.ts';
import { hostPort } from '../../../machines/layout.ts';
import type { Driver } from '../arguments.ts';
import type { Target } from './target.ts';

/** Also escapes the quote, so that the text can stand in a shell's quotes. */
const escaped = (text: string): string => encodeURIComponent(text).replaceAll("'", '%27');

const hostList = (hosts: readonly string[], port: number): string =>
  hosts.map((host) => hostPort(host, port)).join(',');

const tlsParameters = ({ caFile }: Target): string =>
  `sslmode=verify-full&sslrootcert=${escaped(caFile).replaceAll('%2F', '/')}`;

/**
 * Otherwise a client that awaits an answer from a machine without power waits for two hours. So does the login of a
 * subscription, which ignores connect_timeout. Linux sends no keepalives while a statement is unacknowledged, so that
 * case needs tcp_user_timeout. It also replaces the count of keepalives, of which several must fit into it.
 */
const KEEPALIVES = 'keepalives_idle=4&keepalives_interval=2';
const LOST_SERVER = `${KEEPALIVES}&tcp_user_timeout=10000`;
/** tcp_user_timeout also ends a COPY of which the server reads nothing, as while it waits for a lock. */
const LOST_IN_LONG_WORK = `${KEEPALIVES}&keepalives_count=3`;

/** The JDBC driver can set neither TCP_USER_TIMEOUT nor the times of keepalives, only a limit on the wait for any answer. */
const ANSWER_SECONDS = 30;

export const ANSWER_LIMIT_NOTE = `JDBC gives up on a statement after ${ANSWER_SECONDS} s of silence, and libpq on a COPY that is blocked for 10 s.
For migrations, reports and bulk loads, print the settings with --long-statements.`;

/** The timeout is for each address, and before version 17 at least 2 s. */
function libpqParameters(target: Target, timeout = '&connect_timeout=2'): string {
  const role = `&target_session_attrs=${target.replicas ? 'prefer-standby' : 'read-write'}`;
  const lost = target.longStatements ? LOST_IN_LONG_WORK : LOST_SERVER;
  return `${tlsParameters(target)}${timeout}&${lost}${target.direct ? role : ''}`;
}

export function libpq(target: Target): string {
  const { user, hosts, port, route: database = target.database } = target;
  return `postgresql://${escaped(user)}@${hostList(hosts, port)}/${escaped(database)}?${libpqParameters(target)}`;
}

/** SQLAlchemy takes several hosts only as parameters, with a port for each. Before version 2.1 it does not decode the path. */
function sqlalchemy(target: Target): string {
  const { user, hosts, port, route: database = target.database } = target;
  const path = escaped(database) === database ? `${database}?` : `?dbname=${escaped(database)}&`;
  const servers = `host=${hosts.join(',')}&port=${hosts.map(() => port).join(',')}`;
  return `postgresql+psycopg2://${escaped(user)}@/${path}${servers}&${libpqParameters(target)}`;
}

/**
 * Rails cannot read a URL with several hosts. Version 1.5 of its driver gives up at `connect_timeout` instead of
 * trying the next host, so tcp_user_timeout ends that wait. Rails frees a prepared statement by `DEALLOCATE`, which
 * PgBouncer does not translate.
 */
function rails(target: Target): string {
  const { user, hosts, port, route: database = target.database } = target;
  const production = {
    adapter: 'postgresql',
    host: hosts.join(','),
    port,
    database,
    username: user,
    ...Object.fromEntries(new URLSearchParams(libpqParameters(target, ''))),
    ...(target.pooled && { prepared_statements: false }),
  };
  // Ruby reads YAML 1.1, and runs the file as a template first.
  const text = stringify({ production }, { version: '1.1', lineWidth: 0 }).replaceAll('<%', '<%%');
  return `${text}  # Add the key "password" here, or set PGPASSWORD.`;
}

/** The driver tries only the first address of a name, and compares an IPv6 address with the certificate's as text. */
function jdbc(target: Target): string {
  const {
    user,
    hosts,
    fallback,
    port,
    route: database = target.database,
    direct,
    replicas,
  } = target;
  const all = [...new Set([...hosts, ...fallback])].map((host) =>
    isIPv6(host) ? ipv6Groups(host).join(':') : host,
  );
  const role = direct ? `&targetServerType=${replicas ? 'preferSecondary' : 'primary'}` : '';
  const limit = target.longStatements ? '' : `&socketTimeout=${ANSWER_SECONDS}`;
  return `jdbc:postgresql://${hostList(all, port)}/${escaped(database)}?user=${escaped(user)}&${tlsParameters(target)}&connectTimeout=1${limit}&tcpKeepAlive=true${role}`;
}

const quoted = (text: string): string => `'${text.replace(/['\\]/g, '\\$&')}'`;

const nodeLogin = ({ user, database, caFile }: Target): string => `\
  user: ${quoted(user)},
  database: ${quoted(database)},
  ssl: { ca: readFileSync(${quoted(caFile)}) },`;

/**
 * Node.js cannot set TCP_USER_TIMEOUT. A machine that accepts a connection has also acknowledged the statement, and from
 * then on keepalives watch it. The silence is longer than the 10 s after which the pool closes an idle connection.
 */
const NODE_STREAM = `\
// Keepalives miss a statement that is sent to a lost machine, so a silent connection tests its machine once.
function stream() {
  const socket = new Socket().setTimeout(11000);
  return socket.on('timeout', () => {
    if (!socket.remotePort) return;
    const test = new Socket().setTimeout(10000);
    const lost = () => socket.destroy(new Error('the database machine does not answer'));
    test.on('timeout', () => test.destroy() && lost());
    test.on('error', (error) => /UNREACH|HOSTDOWN/.test(error.message) && lost());
    test.connect(socket.remotePort, socket.remoteAddress, () => test.destroy());
  });
}`;

function nodePostgres(target: Target): string {
  return `import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import pg from ${quoted('pg')};
${NODE_STREAM}
// pg takes one host. To connect while a machine is off, use tenure-client, or a
// name in tenure.dns_names that resolves to all machines (Node.js 20 or later).
export const pool = new pg.Pool({
  host: ${quoted(target.single)},
  port: ${target.port},
${nodeLogin({ ...target, database: target.route ?? target.database })}
  connectionTimeoutMillis: 10000,
  keepAlive: true,
  keepAliveInitialDelayMillis: 10000,
  stream,
});
// A failover closes connections, idle or in use. Without these listeners, that would end the program.
const log = (error) => console.error(error.message);
pool.on('error', log).on('connect', (client) => client.on('error', log));`;
}

/** The first call waits for one check of every server. */
function tenureClient(target: Target): string {
  const { hosts, port } = target.servers;
  return `import { readFileSync } from 'node:fs';
import { createCluster } from 'tenure-client';
// It needs no proxy: pool.query() goes to the primary, and pool.read() to a replica.
export const pool = createCluster({
  hosts: ${quoted(hostList(hosts, port))},
${nodeLogin(target)}
  checkTimeoutMillis: 2000,
});`;
}

export const DRIVER_SETTINGS: Readonly<
  Record<Driver, { readonly title: string; readonly text: (target: Target) => string }>
> = {
  libpq: { title: 'libpq (psql, psycopg)', text: libpq },
  sqlalchemy: { title: 'SQLAlchemy', text: sqlalchemy },
  rails: { title: 'Rails (database.yml)', text: rails },
  jdbc: { title: 'JDBC', text: jdbc },
  'node-postgres': { title: 'node-postgres', text: nodePostgres },
  'tenure-client': { title: 'tenure-client', text: tenureClient },
};
