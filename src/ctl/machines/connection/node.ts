/** The settings that are modules for Node.js. Pure. */
import { isIP } from 'node:net';
import {
  ANSWER_SECONDS,
  CONNECT_SECONDS,
  databaseOf,
  hostList,
  namesAndAddresses,
  type Parameters,
  quoted,
  quotedList,
  readOnly,
  wantedRole,
} from './parameters.ts';
import type { Target } from './target.ts';

const addressesIn = (hosts: readonly string[]): string[] => hosts.filter((one) => isIP(one) !== 0);

const nodeImports = (hosts: readonly string[]): string =>
  `import { readFileSync } from 'node:fs';${addressesIn(hosts).length === 0 ? '' : "\nimport { checkServerIdentity } from 'node:tls';"}`;

/** pg 8.16 and postgres.js 3 do not tell Node.js which address they connect to, and a company's certificate lacks `localhost`. */
function nodeTls(caFile: string, hosts: readonly string[]): string {
  const [ca, addresses] = [`ca: readFileSync(${quoted(caFile)})`, addressesIn(hosts)];
  if (addresses.length === 0) return `{ ${ca} }`;
  return `{
    ${ca},
    // For an address, some versions of the driver look for the name localhost.
    checkServerIdentity: (name, certificate) =>
      [name, ${addresses.map(quoted).join(', ')}].map((one) => checkServerIdentity(one, certificate)).reduce((a, b) => a && b),
  }`;
}

const nodeLogin = ({ user, database, caFile }: Target, hosts: readonly string[]): string => `\
  user: ${quoted(user)},
  database: ${quoted(database)},
  ssl: ${nodeTls(caFile, hosts)},`;

const lines = (parameters: Parameters): string =>
  Object.entries(parameters)
    .map(([name, value]) => `\n  ${name}: ${quoted(value)},`)
    .join('');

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

export function nodePostgres(target: Target): string {
  return `${nodeImports([target.single])}
import { Socket } from 'node:net';
import pg from ${quoted('pg')};
${NODE_STREAM}
// pg takes one host. To connect while a machine is off, use tenure-client, or a
// name in tenure.dns_names that resolves to all machines (Node.js 20 or later).
export const pool = new pg.Pool({
  host: ${quoted(target.single)},
  port: ${target.port},
${nodeLogin({ ...target, database: databaseOf(target) }, [target.single])}${lines(readOnly(target))}
  connectionTimeoutMillis: 10000,
  keepAlive: true,
  keepAliveInitialDelayMillis: 10000,
  stream,
});
// A failover closes connections, idle or in use. Without these listeners, that would end the program.
const log = (error) => console.error(error.message);
pool.on('error', log).on('connect', (client) => client.on('error', log));`;
}

/** Version 3 needs a port for each host. */
export function postgresJs(target: Target): string {
  const hosts = namesAndAddresses(target);
  const { options } = readOnly(target);
  const optional = [
    ...(target.longStatements ? [] : [`query_timeout: ${ANSWER_SECONDS}`]),
    ...(target.pooled ? ['prepare: false'] : []),
    ...(options ? [`connection: { options: ${quoted(options)} }`] : []),
  ];
  return `${nodeImports(hosts)}
import postgres from ${quoted('postgres')};
// Before version 4, a query fails if its connection meets a machine that is off.
export const sql = postgres({
  host: ${quotedList(hosts)},
  port: [${hosts.map(() => target.port).join(', ')}],
${nodeLogin({ ...target, database: databaseOf(target) }, hosts)}${lines(wantedRole(target))}
  connect_timeout: ${CONNECT_SECONDS},
  keep_alive: 10,
${optional.map((line) => `  ${line},\n`).join('')}});`;
}

/** The first call waits for one check of every server. */
export function tenureClient(target: Target): string {
  const { hosts, port } = target.servers;
  return `${nodeImports(hosts)}
import { createCluster } from 'tenure-client';
// It needs no proxy: pool.query() goes to the primary, and pool.read() to a replica.
export const pool = createCluster({
  hosts: ${quoted(hostList(hosts, port))},
${nodeLogin(target, hosts)}
  checkTimeoutMillis: 2000,
});`;
}
