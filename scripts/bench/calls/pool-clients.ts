/** How many idle and busy clients of PgBouncer see an error when the primary changes. */
import pg from 'pg';
import { etcdctl } from '../../../test/machines/etcd/etcdctl.ts';
import { NetworkedSite } from '../../../test/machines/networked-site.ts';
import { PORTS, type TestMachine } from '../../../test/machines/site.ts';
import { type Lab, pause, Writer, waitFor } from '../../../test/support/lab/index.ts';
import { disconnect } from '../../../test/support/lab/postgres.ts';
import { ctlOn } from '../maintenance/machines.ts';
import { RESUME_MS } from '../outage.ts';
import { figure, type Row } from '../rows.ts';
import { firstWith } from './cluster.ts';

/** Of each kind, on each machine. */
const CLIENTS = 10;
const BUSY_EVERY_MS = 50;
/** Lets the pools take their sizes. */
const WARM_MS = 5000;
const PROBE_MS = 10;
const READ_ONLY = '25006';
/** It needs no table, and waits for a synchronous standby. */
const WRITE = "SELECT txid_current(), pg_logical_emit_message(true, 'bench', '')";
const PATIENCE_MS = 30_000;
const LOGIN = { user: 'app', password: 'bench' };

export interface Roles {
  readonly site: NetworkedSite;
  readonly primary: TestMachine;
  readonly standbys: readonly TestMachine[];
}

interface Clients {
  /** The idle clients run queries that overlap, which leaves several server connections in their pool. Errors count from here on. */
  prepare(): Promise<unknown>;
  /** Every idle client sends its next query. @returns the error of each that fails */
  wakeIdle(): Promise<string[]>;
  /** Waits until every busy client commits again. @returns an error of each that has had one */
  stopBusy(): Promise<string[]>;
  close(): Promise<unknown>;
}

/** The idle clients have a database, and so a pool, of their own. Busy ones would use up its dead connections. */
export async function startSite(lab: Lab): Promise<NetworkedSite> {
  const site = await NetworkedSite.create(lab);
  await site.found();
  const [db1] = site.machines;
  await db1.edit('-s', 'tenure.takeover_limit=1000');
  await db1.values(`CREATE ROLE ${LOGIN.user} LOGIN PASSWORD '${LOGIN.password}'`);
  for (const name of ['idle', 'busy'])
    await db1.values(`CREATE DATABASE ${name} OWNER ${LOGIN.user}`);
  const client = await waitFor('a login', RESUME_MS, () => open(db1, 'busy'), 500);
  await client.query('CREATE TABLE written (id int)').finally(() => disconnect(client));
  return site;
}

/** Waits for two quorum standbys, and for etcd's leader to be on a standby's machine. */
export function settle(site: NetworkedSite): Promise<Roles> {
  const quorum = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum' HAVING count(*) = 2";
  const look = async (): Promise<Roles | undefined> => {
    const primary = await firstWith(site.machines, `SELECT EXISTS (${quorum})`);
    const standbys = site.machines.filter((one) => one !== primary);
    const [own, other] = await Promise.all([primary, ...standbys].map(etcdStatus));
    if (own?.leads === false) return { site, primary, standbys };
    await etcdctl(primary, 'move-leader', other?.id ?? '');
    return undefined;
  };
  return waitFor('two quorum standbys', RESUME_MS, look, 1000);
}

async function etcdStatus(machine: TestMachine): Promise<{ id: string; leads: boolean }> {
  const [, id = '', , , leads] = (await etcdctl(machine, 'endpoint', 'status')).split(', ');
  return { id, leads: leads === 'true' };
}

async function open(machine: TestMachine, database: string): Promise<pg.Client> {
  const limits = { connectionTimeoutMillis: PATIENCE_MS, query_timeout: PATIENCE_MS };
  const client = new pg.Client({
    ...machine.login(PORTS.pgbouncer),
    ...LOGIN,
    ...limits,
    database,
  });
  // The next query of a client whose connection has ended fails.
  client.on('error', () => undefined);
  await client.connect();
  return client;
}

async function connectClients(machine: TestMachine): Promise<Clients> {
  const each = <T>(make: () => T): T[] => Array.from({ length: CLIENTS }, make);
  let idle: pg.Client[] = [];
  // Before version 1.24, a reload for new pool sizes can fail these queries.
  const tryToFill = async (): Promise<unknown> => {
    try {
      if (idle.length === 0) idle = await Promise.all(each(() => open(machine, 'idle')));
      return await Promise.all(idle.map((one) => one.query('SELECT pg_sleep(0.2)')));
    } catch (error) {
      idle.splice(0).forEach(disconnect);
      throw error;
    }
  };
  const fillPool = (): Promise<unknown> =>
    waitFor(`PgBouncer on ${machine.name}`, RESUME_MS, tryToFill, 500);
  await fillPool();
  const busy = each(
    () =>
      new Writer<pg.Client, object>({
        everyMs: BUSY_EVERY_MS,
        retryMs: BUSY_EVERY_MS,
        open: () => open(machine, 'busy'),
        close: disconnect,
        insert: (client, id) =>
          client.query('INSERT INTO written VALUES ($1)', [id]).then(() => ({})),
      }),
  );
  const stop = (): Promise<unknown> => Promise.all(busy.map((one) => one.stop()));
  const commit = (): Promise<unknown> =>
    Promise.all(busy.map((one) => one.acknowledges(5, RESUME_MS)));
  await commit();
  let earlier: number[] = [];
  return {
    async prepare() {
      await fillPool();
      earlier = busy.map(({ unknown }) => unknown.length);
    },
    async wakeIdle() {
      const results = await Promise.allSettled(
        idle.map((one) => one.query('SELECT txid_current()')),
      );
      return results.flatMap((one) => (one.status === 'rejected' ? String(one.reason) : []));
    },
    async stopBusy() {
      await commit();
      await stop();
      return busy.flatMap(({ unknown, lastError }, index) =>
        unknown.length > (earlier[index] ?? 0) ? lastError : [],
      );
    },
    close() {
      idle.forEach(disconnect);
      return stop();
    },
  };
}

/** Asks PostgreSQL directly, so that no HAProxy need have noticed the promotion yet. */
async function untilWrites(standbys: readonly TestMachine[]): Promise<void> {
  const writers = standbys.map(
    (machine) =>
      new Writer<pg.Client, object>({
        everyMs: PROBE_MS,
        retryMs: PROBE_MS,
        refusals: { codes: [READ_ONLY], retryMs: PROBE_MS },
        open: () => machine.connect(PORTS.postgres),
        close: disconnect,
        insert: (client) => client.query(WRITE).then(() => ({})),
      }),
  );
  const hasCommitted = (): boolean => writers.some(({ acknowledged }) => acknowledged.length > 0);
  try {
    await waitFor('a commit on the new primary', RESUME_MS, hasCommitted, 1);
  } finally {
    await Promise.all(writers.map((one) => one.stop()));
  }
}

interface Change {
  inject(roles: Roles): Promise<unknown>;
  /** Runs when the clients of the standbys' machines have their answers. */
  undo?(roles: Roles): Promise<unknown>;
}

function clientsIn(id: string, title: string, { inject, undo }: Change): Row<Roles> {
  const [others, own] = [
    `of ${2 * CLIENTS} on the other machines`,
    `of ${CLIENTS} on that machine`,
  ];
  return {
    group: 'pool-clients',
    figures: {
      [id]: figure(`${title}: idle clients with an error, ${others}`, '', { max: 0 }),
      [`${id}-busy`]: figure(`… busy ones, ${others}`, ''),
      [`${id}-own-idle`]: figure(`… idle ones, ${own}`, ''),
      [`${id}-own-busy`]: figure(`… busy ones, ${own}`, ''),
    },
    async measure(roles) {
      const { primary, standbys } = roles;
      const [local, ...remote] = await Promise.all([
        connectClients(primary),
        ...standbys.map(connectClients),
      ]);
      try {
        await pause(WARM_MS);
        // A reload for the new sizes may have emptied the idle clients' pools.
        await Promise.all([local, ...remote].map((one) => one.prepare()));
        const [pooled] = await primary.values(
          `SELECT count(*)::int FROM pg_stat_activity WHERE datname = 'idle' AND client_addr <> '${primary.address}'`,
        );
        const began = performance.now();
        const wake = async () => {
          await untilWrites(standbys);
          const seconds = (performance.now() - began) / 1000;
          const ownIdle = local.wakeIdle();
          return { seconds, ownIdle, idle: await Promise.all(remote.map((one) => one.wakeIdle())) };
        };
        const [{ seconds, ownIdle, idle }] = await Promise.all([wake(), inject(roles)]);
        const busy = await Promise.all(remote.map((one) => one.stopBusy()));
        await undo?.(roles);
        const errors = {
          [id]: idle.flat(),
          [`${id}-busy`]: busy.flat(),
          [`${id}-own-idle`]: await ownIdle,
          [`${id}-own-busy`]: await local.stopBusy(),
        };
        const values: Record<string, number> = {};
        for (const [name, texts] of Object.entries(errors)) {
          values[name] = texts.length;
          for (const text of new Set(texts)) console.error(`  ${name}: ${text}`);
        }
        return {
          values,
          details: { secondsUntilWrites: seconds, idleServerConnections: Number(pooled) },
        };
      } finally {
        await Promise.all([local, ...remote].map((one) => one.close()));
      }
    },
  };
}

export const POOL_CLIENTS: readonly Row<Roles>[] = [
  clientsIn('switchover', 'A switchover from one machine', {
    inject: ({ primary }) => ctlOn(primary, 'switchover', '--force'),
  }),
  clientsIn('power-loss', "The primary's machine loses power", {
    async inject({ site, primary }) {
      // The packets are dropped first, so that no peer receives a FIN or RST.
      await site.network.unplug(primary.name);
      await primary.powerOff();
    },
    async undo({ site, primary }) {
      await site.network.plugIn(primary.name);
      await primary.powerOn();
    },
  }),
];
