/** Both discovery modes under load, while a synchronous cluster changes its primary fifteen times. */
import { expect, it, onTestFinished } from 'vitest';
import {
  type Cluster as Client,
  NotCommittedError,
  OutcomeUnknownError,
} from '../../src/client/index.ts';
import { Cluster, Lab, pause, waitFor } from '../support/lab/index.ts';
import { at, open, readPort, until } from './support.ts';

// The sleep keeps statements in flight when the primary goes away.
const INSERT = 'INSERT INTO plain SELECT $1 FROM pg_sleep(0.03)';
const UPSERT = 'INSERT INTO keyed SELECT $1 FROM pg_sleep(0.03) ON CONFLICT DO NOTHING';

const WORKLOADS: { idempotent: boolean; write(db: Client, id: number): Promise<unknown> }[] = [
  { idempotent: false, write: (db, id) => db.query(INSERT, [id]) },
  { idempotent: false, write: (db, id) => db.transaction((client) => client.query(INSERT, [id])) },
  {
    idempotent: true,
    write: (db, id) => db.transaction((client) => client.query(UPSERT, [id]), { idempotent: true }),
  },
  {
    idempotent: true,
    async write(db, id) {
      await db.query(UPSERT, [id], { idempotent: true });
      const { rows } = await db.read('SELECT id FROM keyed WHERE id = $1', [id], {
        readYourWrites: true,
      });
      expect(rows).toEqual([{ id }]);
    },
  },
];

it('loses and duplicates nothing in ten switchovers and five kills', {
  timeout: 600_000,
}, async () => {
  const lab = Lab.open();
  onTestFinished(() => lab.close());
  const cluster = await Cluster.start(lab, {
    haproxy: false,
    dcs: { synchronous_mode: true, synchronous_mode_strict: true },
  });
  const settled = async () => {
    const leader = await cluster.healthy();
    const candidate = await waitFor(
      'a synchronous standby',
      60_000,
      async () => (await cluster.membersSeenBy(leader)).find(({ role }) => role === 'sync_standby'),
      100,
    );
    return { leader, candidate };
  };
  const { leader: first } = await settled();
  await first.query(
    'CREATE USER app; CREATE TABLE plain (id int); CREATE TABLE keyed (id int PRIMARY KEY); GRANT ALL ON plain, keyed TO app',
  );
  const common = { user: 'app', checkIntervalMillis: 1000 };
  // One endpoint is enough: the client learns the others.
  const byEndpoint = open({ ...common, endpoints: [`http://${at({ port: first.restPort })}`] });
  const clients = [
    byEndpoint,
    open({ ...common, hosts: cluster.nodes.map((node) => at({ port: node.postgresPort })) }),
  ];

  const acknowledged: number[] = [];
  const rolledBack: number[] = [];
  const unexpected: unknown[] = [];
  const succeeded = new Set<object>();
  let running = true;
  let nextId = 0;
  const workers = clients.flatMap((db) => WORKLOADS.map((workload) => ({ db, ...workload })));
  const loops = workers.map(async (worker) => {
    while (running) {
      const id = nextId++;
      try {
        await worker.write(worker.db, id);
        acknowledged.push(id);
        succeeded.add(worker);
      } catch (error) {
        if (worker.idempotent) unexpected.push(error);
        else if (error instanceof NotCommittedError) rolledBack.push(id);
        else if (!(error instanceof OutcomeUnknownError)) unexpected.push(error);
      }
      await pause(10);
    }
  });

  try {
    for (let round = 1; round <= 15; round += 1) {
      const { leader, candidate } = await settled();
      if (round % 3 === 0) {
        await leader.killEverything();
      } else {
        const body = { leader: leader.name, candidate: candidate.name };
        expect(
          await leader.rest('/switchover', { method: 'POST', body, deadlineMs: 60_000 }),
        ).toMatchObject({ status: 200 });
      }
      const next = await cluster.waitForPrimary({ not: leader.name });
      await until(`the clients to follow in round ${round}`, () =>
        clients.every((db) => db.status().primary?.port === next.postgresPort),
      );
      if (!leader.isRunning()) await leader.start();
      succeeded.clear();
      await until(
        `all workers to write in round ${round}`,
        () => succeeded.size === workers.length,
      );
    }
  } finally {
    running = false;
    await Promise.all(loops);
  }

  const { leader } = await settled();
  const rows = await leader.query('TABLE plain UNION ALL TABLE keyed');
  const stored = new Set(rows.map(({ id }) => id));
  expect(unexpected).toEqual([]);
  expect(stored.size).toBe(rows.length);
  expect(acknowledged.filter((id) => !stored.has(id))).toEqual([]);
  expect(rolledBack.filter((id) => stored.has(id))).toEqual([]);
  for (const db of clients) {
    expect(db.metrics().failovers).toBeGreaterThanOrEqual(15);
    expect(db.metrics().outcomeUnknown).toBeGreaterThan(0);
  }
  const unused = new Set(cluster.others(leader.name).map((node) => node.postgresPort));
  await until('read-your-writes on both replicas', async () => {
    await byEndpoint.query(UPSERT, [nextId++]);
    unused.delete(await readPort(byEndpoint, { readYourWrites: true }));
    return unused.size === 0;
  });
});
