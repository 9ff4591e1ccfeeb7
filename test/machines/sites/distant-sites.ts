/** Machines at two sites with 40 ms between them, and clients that reach each PostgreSQL through its socket. */
import { readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import { CHECKOUT, type Lab, Writer, waitFor } from '../../support/lab/index.ts';
import { PORTS, TestMachine } from '../site.ts';

const ONE_WAY_MS = 20;

/** @param addresses by name. Those in 10.0.0.0/24 are at the first site. */
export async function twoSites(lab: Lab, addresses: Readonly<Record<string, string>>) {
  const hosts = Object.entries(addresses).map(
    ([name, address]) => `${name}=${address.startsWith('10.0.0.') ? 1 : 2}=${address}`,
  );
  const program = ['python3', join(import.meta.dirname, 'two-sites.py'), `${ONE_WAY_MS}`, ...hosts];
  const command = ['sh', join(CHECKOUT, 'scripts/chaos/enter.sh'), ...program];
  const link = await lab.spawn(command, { name: 'link', cwd: lab.path('link') });
  const reaches = (state: string) =>
    waitFor(`the link to be ${state}`, 30_000, (seen) => {
      seen(readFileSync(link.log, 'utf8'));
      return readFileSync(link.log, 'utf8').endsWith(`${state}\n`);
    });
  await reaches('open');
  const proc = `/proc/${link.pid}`;
  const enter = (name: string) => [
    'nsenter',
    `--user=${proc}/ns/user`,
    `--net=${proc}/root/run/netns/${name}`,
    '--preserve-credentials',
  ];
  const change = (signal: NodeJS.Signals, state: string) => {
    link.signal(signal);
    return reaches(state);
  };
  return {
    machine: (name: string) => new TestMachine(lab, name, addresses[name] ?? '', {}, enter(name)),
    cut: () => change('SIGUSR1', 'cut'),
    mend: () => change('SIGUSR2', 'open'),
  };
}

async function connectTo({ layout }: TestMachine): Promise<pg.Client> {
  const login = { user: userInfo().username, database: 'postgres' };
  const limits = { connectionTimeoutMillis: 20_000, query_timeout: 20_000 };
  const client = new pg.Client({ host: layout.sockets, port: PORTS.postgres, ...login, ...limits });
  await client.on('error', () => undefined).connect();
  return client;
}

export async function valuesOn(machine: TestMachine, sql: string): Promise<unknown[]> {
  const client = await connectTo(machine);
  return (await client.query(sql).finally(() => client.end())).rows.flatMap(Object.values);
}

export const isWritable = (machine: TestMachine): Promise<boolean> =>
  valuesOn(machine, 'SELECT NOT pg_is_in_recovery()').then(
    ([value]) => value === true,
    () => false,
  );

/** Writes to whichever of the machines is a primary. */
export function writerOn(machines: readonly TestMachine[], table: string) {
  let turn = 0;
  return new Writer<pg.Client, { readonly time: number }>({
    everyMs: 50,
    retryMs: 50,
    open: () => connectTo(machines[turn++ % machines.length] as TestMachine),
    close: (client) => void client.end().catch(() => undefined),
    insert: async (client, id) => {
      await client.query(`INSERT INTO ${table} VALUES ($1)`, [id]);
      return { time: Date.now() };
    },
  });
}
