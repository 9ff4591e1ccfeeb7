/** A promotion lasts as long as what was received takes to be replayed, and no longer than it gets on. */
import { expect, it } from 'vitest';
import type { Parts } from '../../../src/postgres/parts.ts';
import { promoteServer } from '../../../src/postgres/process/promote.ts';

/** How far replay is after so many ms; null: the server takes writes. */
type Replay = (ms: number) => string | null;

/** SELECT pg_promote() was sent. */
let told: boolean;
/** How often. */
let asked = 0;

/** Time passes only while somebody waits. */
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
    // A look takes its time as well.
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
      look: async () => ({ kind: 'none' }),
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

it('fails when replay stands still', async () => {
  const replay: Replay = (ms) =>
    ms < 100_000 ? `1/${Math.floor(ms / 30_000).toString(16)}` : '1/FF';
  await expect(promote(replay)).rejects.toThrow(
    'promotion made no progress for 60000 ms; replay is stalled at 1/FF',
  );
});

it('asks nobody whose postmaster is not to be seen: it could not be ended later', async () => {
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

it('asks again when it was not heard, ever less often, and only for a second (F5)', async () => {
  const heard: Replay = () => (asked < 2 ? '0/1000' : null);
  const { ms } = await promote(heard, undefined, undefined, 1);
  expect(ms).toBeLessThan(50);
  await promote((at) => (at < 30_000 ? `0/${at.toString(16)}` : null), undefined, undefined, 1);
  expect(asked).toBe(7);
});

it('asks nobody again who was restarted since, nor after a time for which the lease was not proven (S1)', async () => {
  const deaf: Replay = (ms) => (ms < 10_000 ? '0/1000' : null);
  await promote(deaf, () => ({ pid: 100, startTicks: asked + 1 }), undefined, 1);
  expect(asked).toBe(1);
  // The whole daemon stood still.
  await promote(deaf, undefined, undefined, 1000);
  expect(asked).toBe(1);
});
