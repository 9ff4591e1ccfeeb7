/** A promotion waits for all received WAL to be replayed, as long as replay makes progress. */
import { expect, it } from 'vitest';
import type { Parts } from '../../../src/postgres/parts.ts';
import { promoteServer } from '../../../src/postgres/process/promote.ts';

/** The replay LSN after the given time in ms; null once the server accepts writes. */
type Replay = (ms: number) => string | null;

/** SELECT pg_promote() was sent. */
let told: boolean;
/** How often it was sent. */
let asked = 0;

/** A clock that advances only during waits. */
async function promote(
  replay: Replay,
  server: object | null | (() => object) = { pid: 100, startTicks: 1 },
  write: () => Promise<unknown> = async () => undefined,
  lookMs = 500,
): Promise<{ timeline: number; ms: number }> {
  let ms = 0;
  told = false;
  asked = 0;
  const wait = async (pause: number): Promise<void> => {
    // A query takes time too.
    ms += pause + lookMs;
  };
  const after = (_ms: number, call: () => void): (() => void) => {
    const timer = setImmediate(call);
    return () => clearImmediate(timer);
  };
  const query = async (text: string): Promise<object[]> => {
    if (text.includes('pg_promote')) {
      told = true;
      asked += 1;
      return [{ signalled: 't' }];
    }
    if (text.includes('resumed')) return [{ recovery: 't', replayed: '0/1000' }];
    const replayed = replay(ms);
    return [{ replayed, timeline: replayed === null ? '00000002' : null }];
  };
  const parts = {
    clock: { now: () => ms, wait, after },
    session: { query },
    places: { dataDir: '/nowhere' },
    postmaster: {
      find: async () => ({ kind: 'none' }),
      current: typeof server === 'function' ? server : () => server,
    },
    configuration: { write, settings: {} },
    instance: { recoveryCommand: () => null },
    log: () => undefined,
  } as unknown as Parts;
  const timeline = await promoteServer(
    parts,
    async () => 1,
    null,
    60_000,
    async () => undefined,
  );
  return { timeline, ms };
}

it('waits for an hour of replay', async () => {
  const replay: Replay = (ms) =>
    ms < 3_600_000 ? `1/${Math.floor(ms / 30_000).toString(16)}` : null;
  const { timeline, ms } = await promote(replay);
  expect(timeline).toBe(2);
  expect(ms).toBeGreaterThanOrEqual(3_600_000);
});

it('fails when replay stalls', async () => {
  const replay: Replay = (ms) =>
    ms < 100_000 ? `1/${Math.floor(ms / 30_000).toString(16)}` : '1/FF';
  await expect(promote(replay)).rejects.toThrow(
    'promotion made no progress for 60000 ms; replay is stalled at 1/FF',
  );
});

it('does not promote without a visible postmaster, which could not be fenced later', async () => {
  await expect(promote(() => null, null)).rejects.toThrow('no postmaster');
  expect(told).toBe(false);
});

it('ends although the configuration cannot be written: the node leads meanwhile', async () => {
  const { timeline } = await promote(
    () => null,
    undefined,
    () => new Promise(() => undefined),
  );
  expect(timeline).toBe(2);
});

it('repeats an unnoticed request at growing intervals, for at most a second (F5)', async () => {
  const heard: Replay = () => (asked < 2 ? '0/1000' : null);
  const { ms } = await promote(heard, undefined, undefined, 1);
  expect(ms).toBeLessThan(50);
  await promote((at) => (at < 30_000 ? `0/${at.toString(16)}` : null), undefined, undefined, 1);
  expect(asked).toBe(7);
});

it('does not repeat the request after a restart, or beyond the proven lease (S1)', async () => {
  const deaf: Replay = (ms) => (ms < 10_000 ? '0/1000' : null);
  await promote(deaf, () => ({ pid: 100, startTicks: asked + 1 }), undefined, 1);
  expect(asked).toBe(1);
  // The whole daemon was frozen.
  await promote(deaf, undefined, undefined, 1000);
  expect(asked).toBe(1);
});
