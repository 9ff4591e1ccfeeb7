/** The promises of docs/design/pools.md, on a model of PgBouncer's limits. */
import { describe, expect, it } from 'vitest';
import { sum } from '../../../src/machines/pgbouncer/usage.ts';
import { Random } from '../../sim/random.ts';
import { ModelCluster, type ModelMachine, QUEUE_MARGIN } from './pool-model.ts';

/** The demand of the previous mix is forgotten, and two machines have reacted to each other. */
const SETTLED = 15;
const SEEDS = Array.from({ length: 40 }, (_, at) => at);
const numbered = (count: number): string[] => Array.from({ length: count }, (_, at) => `d${at}`);
const second = ({ machines }: ModelCluster) => machines[1] as ModelMachine;

describe.each(SEEDS)('mix %i', (seed) => {
  it('stays within the budget, gives waiting clients the rest, and then stands still', () => {
    const random = new Random(seed);
    const budget = random.pick([30, 61, 140, 370]);
    const databases = numbered(random.pick([1, 2, 5, 20, 50]));
    const cluster = new ModelCluster(random.whole(1, 4), databases, { budget });
    const anyPool = () =>
      random.pick(cluster.machines).pool(random.pick(databases), `r${random.whole(0, 4)}`);
    for (let phase = 0; phase < 3; phase++) {
      for (const pool of cluster.pools) if (random.chance(0.6)) pool.busy = 0;
      // Each of these clients runs one query, and stays connected.
      const visitors = Array.from({ length: random.whole(0, 12) }, anyPool).filter(
        (one) => !one.busy,
      );
      const workers = Array.from({ length: random.whole(0, 5) }, anyPool);
      // The one connection that an entry can open before any decision.
      const allowed = Math.max(budget, cluster.connections) + visitors.length + workers.length;
      for (const pool of visitors) pool.busy = 1;
      for (const machine of cluster.machines) machine.serve();
      for (const pool of visitors) pool.busy = 0;
      for (const pool of workers) pool.busy = random.pick([1, 3, 10, 40, 500]);
      cluster.run(2, () => expect(cluster.connections).toBeLessThanOrEqual(allowed));
      cluster.run(SETTLED, () => expect(cluster.connections).toBeLessThanOrEqual(budget));

      const busy = cluster.pools.filter((one) => one.busy > 0);
      const waiting = busy.filter((one) => one.servers < one.busy);
      const used = busy.map((one) => Math.min(one.busy, one.servers));
      // A pool grows in steps of a tenth, and the pools of one database grow together.
      if (waiting.some((one) => one.servers < 0.85 * one.busy))
        expect(sum(used)).toBeGreaterThanOrEqual(0.85 * budget - busy.length);
      const fair = Math.max(1, 0.8 * Math.max(...used) - 2);
      for (const one of waiting)
        expect(one.servers).toBeGreaterThanOrEqual(Math.min(0.85 * one.busy, fair));

      const reloads = cluster.machines.map((one) => one.reloads);
      cluster.run(5);
      expect(cluster.machines.map((one) => one.reloads)).toEqual(reloads);
    }
  });
});

it.each([1, 3, 5])('gives one application on the first of %i machines nearly all', (machines) => {
  const cluster = new ModelCluster(machines, ['postgres', 'shop'], { budget: 61 });
  const web = cluster.first.pool('shop', 'web');
  web.busy = 200;
  cluster.run(3);
  expect(web.servers).toBe(57);
});

it.each([
  ['four idle clients of other roles', 0, (at: number) => ['shop', `idle${at % 4}`]],
  ['eighteen unused databases', 18, () => ['postgres', 'postgres']],
  ['fifty databases with an idle client each', 50, (at: number) => [`d${at}`, 'tenant']],
] as const)('takes nothing from a busy pool for %s', (_what, databases, neighbour) => {
  const cluster = new ModelCluster(3, ['postgres', 'shop', ...numbered(databases)], { budget: 61 });
  const web = cluster.first.pool('shop', 'web');
  web.busy = 40;
  cluster.run(3);
  for (let at = 0; at < 50; at++) {
    const [database = '', role = ''] = neighbour(at);
    const pool = cluster.first.pool(database, role);
    pool.busy = 1;
    cluster.first.serve();
    expect(pool.servers, 'it is served at once').toBe(1);
    pool.busy = 0;
    cluster.run(1, () => expect(web.servers).toBe(40));
  }
  expect(cluster.connections).toBeLessThanOrEqual(61);
});

it('hands connections to another machine only once they are closed', () => {
  const cluster = new ModelCluster(2, ['shop'], { budget: 61 });
  const [old, next] = [cluster.first.pool('shop', 'web'), second(cluster).pool('shop', 'web')];
  old.busy = 100;
  cluster.run(3);
  [old.isStuck, next.busy] = [true, 100];
  cluster.run(10, () => expect(cluster.connections).toBeLessThanOrEqual(61));
  expect(cluster.starved(second(cluster))).toMatchObject([
    {
      database: 'shop',
      role: 'web',
      cause: 'budget',
      why: expect.stringContaining('shop on db1 has 57 (web)'),
    },
  ]);
  Object.assign(old, { isStuck: false, servers: 0 });
  cluster.run(2);
  expect([old.servers, next.servers]).toEqual([28, 28]);
});

it('leaves a machine its limits while its tenure-machine is stopped or of an earlier release', () => {
  const cluster = new ModelCluster(2, ['shop'], { budget: 61 });
  cluster.first.decides = false;
  cluster.first.limits = new Map([['shop', { size: 50, limit: 50 }]]);
  const web = second(cluster).pool('shop', 'web');
  web.busy = 100;
  cluster.run(10);
  expect(web.servers).toBe(9);
  expect(cluster.starved(second(cluster))[0]?.why).toContain(
    'shop on db1 keeps 50 although it uses 0',
  );
});

it("serves own sizes first, keeps to them, and lends an unused database's", () => {
  const sized = (name: string, size: number) => ({ name, dbname: name, size });
  const cluster = new ModelCluster(1, [sized('own', 30), sized('unused', 25), 'shop'], {
    budget: 61,
    roleSizes: new Map([['jobs', 4]]),
  });
  expect(cluster.first.limits.get('unused')).toEqual({ size: 25, limit: 25 });
  const { first } = cluster;
  const pools = [first.pool('own', 'web'), first.pool('shop', 'jobs'), first.pool('shop', 'web')];
  for (const pool of pools) pool.busy = 100;
  cluster.run(SETTLED);
  expect(pools.map(({ servers }) => servers)).toEqual([30, 4, 24]);
  expect(cluster.starved(first).map(({ cause }) => cause)).toEqual(['size', 'size', 'budget']);
});

describe.each([{ role: 'web' }, { database: 'shop' }])('the CONNECTION LIMIT of %j', (name) => {
  const limited = (databases = ['shop']) =>
    new ModelCluster(3, databases, { budget: 61 }, [{ ...name, most: 25 }]);

  it('holds for all machines together, whichever of them have clients', () => {
    const cluster = limited();
    const pools = cluster.machines.map((one) => one.pool('shop', 'web'));
    const holds = () => expect(cluster.connections).toBeLessThanOrEqual(25);
    for (const [index, expected] of [
      [22, 0, 0],
      [11, 12, 0],
      [8, 8, 8],
    ].entries()) {
      Object.assign(pools[index] ?? {}, { busy: 100 });
      cluster.run(SETTLED, holds);
      // A large entry keeps one connection free for other roles.
      for (const [at, { servers }] of pools.entries())
        expect(servers).toBeGreaterThanOrEqual((expected[at] ?? 0) - 1);
    }
    expect(cluster.starved(cluster.first)).toMatchObject([
      { cause: 'size', why: expect.stringMatching(/CONNECTION LIMIT of \w+ leaves 8/) },
    ]);
    const reloads = cluster.machines.map((one) => one.reloads);
    cluster.run(5);
    expect(cluster.machines.map((one) => one.reloads)).toEqual(reloads);
  });

  it('leaves room for the direct sessions', () => {
    const cluster = limited();
    cluster.direct = 10;
    cluster.run(SETTLED);
    cluster.first.pool('shop', 'web').busy = 100;
    cluster.run(SETTLED);
    expect([11, 12]).toContain(cluster.connections);
  });
});

it("divides a role's CONNECTION LIMIT among its databases", () => {
  const cluster = new ModelCluster(1, ['shop', 'crm'], { budget: 61 }, [{ role: 'web', most: 8 }]);
  const pools = ['shop', 'crm'].map((name) => cluster.first.pool(name, 'web'));
  for (const pool of pools) {
    pool.busy = 100;
    cluster.run(SETTLED, () => expect(cluster.connections).toBeLessThanOrEqual(8));
  }
  expect(pools.map(({ servers }) => servers)).toEqual([4, 4]);
});

it('sizes the login queues above the limits, and to the budget in a crowd', () => {
  const cluster = new ModelCluster(3, numbered(60), { budget: 61 });
  const queues = () => cluster.machines.map(({ queue }) => queue);
  const web = cluster.first.pool('d0', 'web');
  web.busy = 200;
  cluster.run(5);
  expect(cluster.first.queue).toBeGreaterThan(web.servers);
  expect(sum(queues())).toBeLessThanOrEqual(61 + QUEUE_MARGIN);
  for (const machine of cluster.machines)
    for (const name of numbered(60)) machine.pool(name, 'web').busy = 1;
  cluster.run(2);
  expect(sum(queues())).toBeLessThanOrEqual(61);
});
