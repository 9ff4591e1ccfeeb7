/** When a machine reads the other machines' limits, and divides the budget again. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import type { Catalog } from '../../../src/machines/pgbouncer/catalog.ts';
import { Division } from '../../../src/machines/pgbouncer/division.ts';
import type { Sizes } from '../../../src/machines/pgbouncer/pool-sizes.ts';
import { usageOf } from '../../../src/machines/pgbouncer/usage.ts';
import type { Machine } from '../../../src/machines/settings.ts';
import type { PoolerConnection } from '../../../src/postgres/sql/pooler-connection.ts';
import type { Row } from '../../../src/postgres/sql/session.ts';

const show = vi.hoisted(() => vi.fn<(what: string) => Promise<Row[]>>());
vi.mock('../../../src/machines/pgbouncer/connection.ts', () => ({
  QUERY_MS: 5000,
  pgbouncerConsole: () => ({ show }),
}));

const pool = (database: string, active: number, waiting = 0): Row => ({
  database,
  user: 'app',
  ...{ cl_active: `${active}`, cl_waiting: `${waiting}`, maxwait: '0', sv_active: `${active}` },
  ...{ sv_idle: '0', sv_used: '0', sv_tested: '0', sv_login: '0' },
});

/** Two machines with a budget of 62, of which `d0` on this one may take 50. */
async function settled(count: number) {
  const names = Array.from({ length: count }, (_, number) => `d${number}`);
  const state = { now: 0, own: [] as Row[], other: [] as Row[], sessions: 0, otherD1: 1 };
  onTestFinished(vi.spyOn(clock, 'now').mockImplementation(() => state.now).mockRestore);
  const rows = (limitOf: (name: string) => number): Row[] =>
    names.map((name) => ({
      name,
      pool_size: `${limitOf(name)}`,
      max_connections: `${limitOf(name)}`,
    }));
  show.mockImplementation(async (what) =>
    what === 'POOLS' ? state.other : rows((name) => (name === 'd1' ? state.otherD1 : 1)),
  );
  const division = new Division({ name: 'a' } as Machine);
  const step = async () => {
    state.now += 1000;
    show.mockClear();
    let sizes: Sizes | undefined;
    const server = {
      maxConnections: 100,
      reserved: 3,
      sessions: state.sessions,
      connectionLimits: [],
    };
    await division.step(
      {
        settings: {},
        rules: {
          size: undefined,
          roleSizes: new Map(),
          entries: names.map((name) => ({ name, dbname: name })),
        },
        catalog: server as Partial<Catalog> as Catalog,
        machines: ['a', 'b'].map((name) => ({ name, address: name })),
        usage: usageOf(
          'a',
          state.own,
          rows((name) => (name === 'd0' ? 50 : 1)),
        ),
        primary: { query: async (): Promise<Row[]> => [{ done: 't' }] } as Pick<
          PoolerConnection,
          'query'
        > as PoolerConnection,
        isQueued: false,
      },
      {
        sizeQueue: async () => undefined,
        load: async (given) => {
          sizes = given;
          return true;
        },
      },
    );
    const readsLimits = show.mock.calls.some(([what]) => what === 'DATABASES');
    return { readsLimits, limitOf: (name: string) => sizes?.databases.get(name)?.limit };
  };
  await step();
  await step();
  return { state, step };
}

it('reads the limits of few databases in every step', async () => {
  const { step } = await settled(20);
  expect((await step()).readsLimits).toBe(true);
});

it('reads the limits of many databases every 10 s while the pools stay as they are', async () => {
  const { state, step } = await settled(500);
  state.otherD1 = 40;
  for (let second = 1; second < 10; second++) {
    const { readsLimits, limitOf } = await step();
    expect([readsLimits, limitOf('d0')]).toEqual([false, 50]);
  }
  expect((await step()).limitOf('d0')).toBeLessThan(50);
});

it('yields at once to the waiting clients of another machine', async () => {
  const { state, step } = await settled(500);
  state.other = [pool('d1', 1, 40)];
  expect((await step()).limitOf('d0')).toBeLessThan(50);
});

it('gives its own waiting clients connections at once', async () => {
  const { state, step } = await settled(500);
  state.own = [pool('d1', 1, 5)];
  expect((await step()).limitOf('d1')).toBeGreaterThan(1);
});

it('notices at once that another machine has raised a limit and uses it', async () => {
  const { state, step } = await settled(500);
  Object.assign(state, { otherD1: 40, other: [pool('d1', 2)] });
  expect((await step()).limitOf('d0')).toBeLessThan(50);
});

it('yields to direct clients after three samples', async () => {
  const { state, step } = await settled(500);
  state.sessions = 70;
  await step();
  await step();
  expect((await step()).limitOf('d0')).toBeLessThan(50);
});
