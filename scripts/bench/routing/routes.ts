/** The five ways to reach the primary, each with its file from deploy/ and the lab's addresses. */

import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import pg from 'pg';
import { createCluster } from '../../../src/client/index.ts';
import {
  ACCOUNTS,
  binDir,
  CHECKOUT,
  HAProxy,
  type Lab,
  type Node,
} from '../../../test/support/lab/index.ts';
import { withRights } from '../../../test/support/lab/network.ts';
import { PgBouncer } from '../../../test/support/lab/pgbouncer.ts';

/** In the subnet of test/support/lab/network.ts. */
const OWN_ADDRESS = '10.77.0.1';
const VIRTUAL_ADDRESS = '10.77.0.10';
/** Every node has a network namespace of its own, and a virtual address needs the same port on all. */
const POSTGRES_PORT = 15432;
const LOGIN = {
  user: ACCOUNTS.superuser.username,
  password: ACCOUNTS.superuser.password,
  database: 'postgres',
};

export interface Session {
  /** Returns the column `value` of the only row. */
  query(sql: string): Promise<unknown>;
  close(): void;
}

/** Opens a session. `failing` is the primary that the next fault will hit. */
type Route = (failing: Node) => Session;

export const ROUTES = [
  'HAProxy',
  'PgBouncer and HAProxy',
  'libpq',
  'Client library',
  'Virtual IP',
] as const;
export type Routes = Readonly<Record<(typeof ROUTES)[number], Route>>;

const ignore = (): void => undefined;
const deployed = (file: string): string => readFileSync(join(CHECKOUT, 'deploy', file), 'utf8');

/** Changes the nodes' configuration, so it must run before their daemons start. */
export async function startRoutes(lab: Lab, nodes: readonly Node[]): Promise<Routes> {
  const backends = nodes.map(({ name, address, restPort }) => ({
    name,
    address,
    restPort,
    postgresPort: POSTGRES_PORT,
  }));
  const { primary } = (await HAProxy.start(lab, backends, { alsoOn: OWN_ADDRESS })).ports;
  const pooler = await PgBouncer.start(lab, primary, {
    host: OWN_ADDRESS,
    databases: { '*': `host=${OWN_ADDRESS} port=${primary}` },
  });
  for (const node of nodes) {
    node.configure({
      postgresql: {
        listen: `0.0.0.0:${POSTGRES_PORT}`,
        connect_address: `${node.address}:${POSTGRES_PORT}`,
        pg_hba: ['host all all samenet trust', 'host replication all samenet trust'],
      },
      tenure: { poolers: [pooler.adminUrl] },
    });
    await startKeepalived(lab, node);
  }
  const library = librarySession(lab, nodes);
  return {
    HAProxy: () => plainSession(OWN_ADDRESS, primary),
    'PgBouncer and HAProxy': () => plainSession(pooler.host, pooler.port),
    // The failing node is listed first, which is libpq's worst case.
    libpq: (failing) => psqlSession(lab, [failing, ...nodes.filter((node) => node !== failing)]),
    'Client library': () => library,
    'Virtual IP': () => plainSession(VIRTUAL_ADDRESS),
  };
}

export function plainSession(host: string, port = POSTGRES_PORT): Session {
  const client = new pg.Client({ ...LOGIN, host, port }).on('error', ignore);
  const connected = client.connect();
  return {
    query: async (sql) => {
      await connected;
      return (await client.query<{ value: unknown }>(sql)).rows[0]?.value;
    },
    close: () => void client.connection.stream.destroy(),
  };
}

function librarySession(lab: Lab, nodes: readonly Node[]): Session {
  const db = createCluster({
    ...(JSON.parse(deployed('client/cluster.json')) as object),
    ...LOGIN,
    endpoints: nodes.map(({ address, restPort }) => `http://${address}:${restPort}`),
  });
  lab.onClose(() => db.close({ timeoutMillis: 100 }));
  return {
    query: async (sql) => (await db.query<{ value: unknown }>(sql)).rows[0]?.value,
    // The pool replaces its own connections.
    close: ignore,
  };
}

function psqlSession(lab: Lab, nodes: readonly Node[]): Session {
  const cwd = lab.path('libpq');
  const file = join(cwd, 'pg_service.conf');
  const service = deployed('libpq/pg_service.conf')
    .replace(/^host=.*/m, `host=${nodes.map(({ address }) => address).join(',')}`)
    .replace(/^port=.*/m, `port=${POSTGRES_PORT}`);
  writeFileSync(file, service);
  const psql = spawn(
    join(binDir(), 'psql'),
    ['-XAtqw', '-v', 'ON_ERROR_STOP=1', 'service=primary'],
    {
      cwd,
      env: { PGSERVICEFILE: file, PGUSER: LOGIN.user, PGDATABASE: LOGIN.database },
    },
  );
  let errors = '';
  psql.stderr.on('data', (text: Buffer) => {
    errors += text;
  });
  psql.stdin.on('error', ignore);
  const lines = createInterface(psql.stdout)[Symbol.asyncIterator]();
  return {
    query: async (sql) => {
      psql.stdin.write(`${sql};\n`);
      const line = await lines.next();
      if (line.done) throw new Error(`psql exited: ${errors}`);
      return line.value;
    },
    close: () => void psql.kill('SIGKILL'),
  };
}

/** Outside the node's folder, so that it survives when the node's processes are killed. */
async function startKeepalived(lab: Lab, node: Node): Promise<void> {
  const cwd = lab.path(`keepalived-${node.name}`);
  const file = join(cwd, 'keepalived.conf');
  const roleFile = join(cwd, 'role');
  const config = deployed('keepalived/keepalived.conf')
    .replace('/run/tenure-vip', roleFile)
    .replace('10.0.0.10', VIRTUAL_ADDRESS);
  writeFileSync(file, config);
  const enter = withRights(node.place.enter);
  const script = join(CHECKOUT, 'deploy', 'keepalived', 'tenure-vip');
  await lab.spawn([...enter, script, roleFile, `http://${node.address}:${node.restPort}`], {
    name: 'tenure-vip',
    cwd,
  });
  const flags = ['--dont-fork', '--log-console', '--no-syslog', '--vrrp'];
  const files = [`--use-file=${file}`, `--pid=${cwd}/main.pid`, `--vrrp_pid=${cwd}/vrrp.pid`];
  await lab.spawn([...enter, 'keepalived', ...flags, ...files], { name: 'keepalived', cwd });
}
