/** A member whose HA loop is stuck lets its lease expire (rule F2), and PostgreSQL is fenced in time (S1). */
import { expect, it } from 'vitest';
import { ClusterStore } from '../../src/store/cluster.ts';
import * as given from '../core/observations.ts';
import { ManualClock } from '../store/manual-clock.ts';
import { MemoryStore } from '../store/memory.ts';
import { runtimeOf } from '../support/runtimes.ts';

const settings = given.settings({ ttlMs: 5000, loopWaitMs: 1000, retryTimeoutMs: 1000 });
/** `longestCycleMs` (loop_wait, twice retry_timeout, ttl and ten seconds), plus the rest of the lease. */
const BOUND_MS = 1000 + 2 * 1000 + 5000 + 10_000 + 5000;

it('a leader whose loop is stuck renews no more, and is fenced before its lease ends', async () => {
  const clock = new ManualClock();
  const client = new MemoryStore(clock).client();
  const names = { namespace: 'service', scope: 'demo' };
  const store = new ClusterStore(client, { ...names, clock, retryTimeoutMs: 1000 });
  const initialize = { put: '/service/demo/initialize', value: given.SYSTEM };
  await client.transact([], [initialize], [], { timeoutMs: 100 });
  let stuck = false;
  let killedAt: number | null = null;
  const nothing = async (): Promise<void> => undefined;
  const facts = given.running(given.primarySql());
  const postgres = {
    observe: async () => (stuck ? new Promise(() => undefined) : facts),
    onHint: () => undefined,
    configure: nothing,
    slots: nothing,
    checkpoint: nothing,
    stop: () => new Promise(() => undefined),
    signalStop: () => undefined,
    history: async () => ({ entries: [], writtenAt: null }),
    freezeEverything: () => ({ signalled: 9 }),
    killEverything: () => {
      killedAt ??= clock.now();
      return { signalled: 9 };
    },
  };
  const policy = { settings, server: {}, initialConfig: {}, see: () => false };
  const runtime = runtimeOf({ clock, store, postgres, policy });
  const pass = async (until: () => boolean, mostMs: number): Promise<void> => {
    const end = clock.now() + mostMs;
    while (!until() && clock.now() < end) {
      clock.advance(50);
      for (let turn = 0; turn < 8; turn += 1) await new Promise((resolve) => setImmediate(resolve));
    }
  };
  await runtime.observeAtStartup();
  const running = runtime.run();
  running.catch(() => undefined); // it never ends: the loop is stuck
  const deadline = (): number => runtime.status.snapshot().leaderDeadline ?? 0;
  await pass(() => false, 30_000);
  expect(killedAt, 'it leads for as long as it looks').toBeNull();
  expect(deadline()).toBeGreaterThan(clock.now());

  stuck = true;
  const since = clock.now();
  await pass(() => killedAt !== null, 60_000);
  expect(killedAt).not.toBeNull();
  expect((killedAt ?? 0) - since).toBeLessThanOrEqual(BOUND_MS);
  expect(killedAt).toBeLessThan(deadline());
});
