/**
 * Run by routes.real.test.ts inside namespaces. db1 is the primary, and the clients try db2 first. Each fault hits db2 or
 * one of its links. Prints what each has done, by its name. An argument selects the faults by a pattern.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { messageOf } from '../../../src/base/errors.ts';
import { isReachable } from '../../../src/base/net/accepts.ts';
import { processesOf } from '../../../src/machines/system/processes.ts';
import { sqlState } from '../../../src/postgres/sql/session.ts';
import { waitFor } from '../../support/lab/index.ts';
import { runScript } from '../../support/lab/script.ts';
import { Writer } from '../../support/lab/writer.ts';
import { NetworkedSite } from '../networked-site.ts';
import { PORTS, type TestMachine } from '../site.ts';

/** Without Tenure's help, a session ends after 30 s or never. */
const DEADLINE_MS = 28_000;
const MEND_MS = 90_000;
/** As in the settings of `tenurectl connection`. */
const CONNECT_MS = 2000;
/** The statement and its result each need large packets. Its commit waits for no standby, so only the route counts. */
const STATEMENT = `SELECT '${'x'.repeat(3000)}'`;
const ROUTES = {
  writes: [PORTS.primary, 'postgres'],
  'pooled writes': [PORTS.pgbouncer, 'postgres'],
  reads: [PORTS.replicas, 'postgres'],
  'pooled reads': [PORTS.pgbouncer, 'postgres_replicas'],
} as const;

export interface Played {
  /** The machines that have closed their ports. */
  readonly closed: string[];
  /** The longest time without an answer, by route. */
  readonly seconds: Record<string, string>;
  readonly doctor?: string[];
  readonly error?: string;
}

interface Fault {
  cause(): Promise<unknown> | unknown;
  /** The line of db2's tenure-machine that ends it for the clients. */
  readonly remedy: RegExp;
  /** `doctor` runs there. */
  readonly examinedOn?: TestMachine;
}

await runScript(async (lab) => {
  const site = await NetworkedSite.create(lab);
  const { network, machines } = site;
  const [db1, db2, db3] = machines;
  await site.found();

  const logOf = ({ layout }: TestMachine) =>
    readFileSync(join(layout.root, 'tenurectl.log'), 'utf8');

  /** Like libpq, it tries the next machine after a refusal or a timeout, but not after an answer or a closed connection. */
  async function connect(port: number, database: string): Promise<pg.Client> {
    for (const machine of [db2, db3, db1]) {
      const login = { ...machine.login(port), database, connectionTimeoutMillis: CONNECT_MS };
      const client = new pg.Client(login).on('error', () => undefined);
      const error = await client.connect().then(
        () => null,
        (cause: unknown) => cause,
      );
      if (error === null) return client;
      if (sqlState(error) !== null || !/ECONNREFUSED|timeout/.test(messageOf(error))) throw error;
    }
    throw new Error('no machine takes connections');
  }

  /** Two clients for each route, which `spread_reads` sends to both standbys. */
  async function startClients() {
    const sessions = new Set<pg.Client>();
    const clients: { route: string; writer: Writer<pg.Client, object> }[] = [];
    for (const [route, [port, database]] of Object.entries(ROUTES))
      for (const _ of [1, 2]) {
        const writer = new Writer<pg.Client, object>({
          open: () => connect(port, database).then((client) => sessions.add(client) && client),
          close: (client) => client.connection.stream.destroy(),
          insert: (client) => client.query(STATEMENT).then(() => ({})),
          everyMs: 200,
          retryMs: 300,
        });
        await writer.acknowledges();
        clients.push({ route, writer });
      }
    const stop = async (): Promise<void> => {
      const stopped = Promise.all(clients.map(({ writer }) => writer.stop()));
      for (const client of sessions) client.connection.stream.destroy();
      await stopped;
    };
    return { clients, stop };
  }

  async function play({ cause, remedy, examinedOn }: Fault): Promise<Played> {
    const { clients, stop } = await startClients();
    const lengths = machines.map((one) => logOf(one).length);
    const newLines = (one: TestMachine) => logOf(one).slice(lengths[machines.indexOf(one)]);
    const began = performance.now();
    await cause();
    let remediedAt = Number.POSITIVE_INFINITY;
    const isServed = (seen: (found: string) => void): boolean => {
      if (remedy.test(newLines(db2))) remediedAt = Math.min(remediedAt, performance.now());
      const waiting = clients.filter(({ writer }) => writer.within(remediedAt).length < 5);
      seen(
        `${waiting.map(({ route, writer }) => `${route}: ${writer.lastError}`)}\n${newLines(db2)}`,
      );
      return waiting.length === 0;
    };
    const error = await waitFor('all clients to be served', DEADLINE_MS, isServed, 200).then(
      () => undefined,
      messageOf,
    );
    const gapOf = (route: string): number =>
      Math.max(
        ...clients.map((one) => (one.route === route ? one.writer.longestGap(began).ms : 0)),
      );
    const seconds = Object.fromEntries(
      Object.keys(ROUTES).map((one) => [one, (gapOf(one) / 1000).toFixed(1)]),
    );
    const findings = error === undefined ? (await examinedOn?.doctor())?.findings : undefined;
    const doctor = findings?.flatMap(({ id, problem }) =>
      id.startsWith('services.') ? problem : [],
    );
    const closed = machines.filter((one) => newLines(one).includes('closing the ports'));
    await stop();
    return {
      closed: closed.map(({ name }) => name),
      seconds,
      ...(doctor && { doctor }),
      ...(error && { error }),
    };
  }

  const haveMended = (): Promise<boolean> =>
    waitFor(
      "db2's ports and reads",
      MEND_MS,
      async (seen) => {
        const lines = logOf(db2);
        seen(lines.slice(-1000));
        const isPending = (begin: string, end: string) =>
          lines.lastIndexOf(begin) > lines.lastIndexOf(end);
        if (isPending('sending no reads', 'works again')) return false;
        const ports = [PORTS.primary, PORTS.replicas, PORTS.pgbouncer];
        return (await Promise.all(ports.map((port) => isReachable(db2.address, port)))).every(
          Boolean,
        );
      },
      500,
    );

  const freeze = (program: 'haproxy' | 'pgbouncer') => () => {
    for (const { pid } of processesOf(db2.layout, program)) process.kill(pid, 'SIGSTOP');
  };
  const toPrimary = { peers: ['db1'] };
  const CLOSED = /closing the ports/;
  const faults: Record<string, Fault> = {
    'its link to the primary': {
      cause: () => network.separate('db2', 'db1'),
      remedy: CLOSED,
      examinedOn: db3,
    },
    "PostgreSQL's port, in one direction": {
      cause: () =>
        network.drop('db2', { port: PORTS.postgres }, { ...toPrimary, direction: 'received' }),
      remedy: CLOSED,
    },
    "the daemon's port": {
      cause: () => network.drop('db2', { port: PORTS.rest }, toPrimary),
      remedy: CLOSED,
    },
    'large packets': {
      cause: () => network.drop('db2', { largerThan: 1300 }),
      remedy: CLOSED,
      examinedOn: db2,
    },
    'heavy loss': { cause: () => network.drop('db2', { share: 0.3 }, toPrimary), remedy: CLOSED },
    "the other standby's port": {
      cause: () => network.drop('db2', { port: PORTS.postgres }, { peers: ['db3'] }),
      remedy: /sending no reads/,
    },
    'a hung HAProxy': { cause: freeze('haproxy'), remedy: /ending HAProxy/ },
    'a hung PgBouncer': { cause: freeze('pgbouncer'), remedy: /ending PgBouncer/ },
  };

  const chosen = new RegExp(process.argv[2] ?? '');
  const results: Record<string, Played> = {};
  for (const [name, fault] of Object.entries(faults).filter(([one]) => chosen.test(one))) {
    results[name] = await play(fault);
    process.stderr.write(`${name}: ${JSON.stringify(results[name])}\n`);
    await network.mend();
    await haveMended();
  }

  // Without a takeover, the standbys have no primary until its lease has expired, and hold their clients all that time.
  if (chosen.test('a failover')) {
    await db1.edit(
      '-s',
      'tenure.takeover_after=null',
      '-s',
      'ttl=20',
      '-s',
      'loop_wait=2',
      '-s',
      'retry_timeout=5',
    );
    const lengths = [db2, db3].map((one) => logOf(one).length);
    const began = performance.now();
    await network.unplug('db1');
    await db1.powerOff();
    await waitFor(
      'a new primary',
      MEND_MS,
      () => db2.values('SELECT 1', PORTS.primary).then(Boolean),
      500,
    );
    const seconds = { writes: ((performance.now() - began) / 1000).toFixed(1) };
    const closed = [db2, db3].filter((one, at) => CLOSED.test(logOf(one).slice(lengths[at])));
    results['a failover'] = { closed: closed.map(({ name }) => name), seconds };
  }
  process.stdout.write(JSON.stringify(results));
  return 0;
});
