/** How long etcd may be unreachable before a primary is stopped, whenever the outage begins. */
import { describe, expect, it } from 'vitest';
import { gracefulStopMs } from '../../../src/core/model/timing.ts';
import { LeaseKeeper } from '../../../src/ha/lease/renewal.ts';
import { ClusterStore } from '../../../src/store/cluster.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { MemoryStore } from '../../store/memory.ts';

const STEP_MS = 50;

/** Whether PostgreSQL keeps running through an etcd outage of `outageMs` that begins `after` the election. */
async function survives(
  ttlMs: number,
  retryTimeoutMs: number,
  outageMs: number,
  after: number,
): Promise<boolean> {
  const clock = new ManualClock();
  const client = new MemoryStore(clock).client();
  let deadline = Number.POSITIVE_INFINITY;
  const store = new ClusterStore(client, {
    namespace: 'service',
    scope: 'test',
    clock,
    retryTimeoutMs,
  });
  const nothing = (): void => undefined;
  const keeper = new LeaseKeeper({
    store,
    clock,
    name: 'n1',
    log: nothing,
    onChange: nothing,
    onDeadline: (until) => {
      deadline = until;
    },
    healthy: () => true,
    onMissed: nothing,
    onSettled: nothing,
    onMove: async () => undefined,
  });
  const pass = async (ms: number): Promise<boolean> => {
    for (let gone = 0; gone < ms; gone += STEP_MS) {
      clock.advance(STEP_MS);
      for (let turn = 0; turn < 5; turn += 1) await new Promise((resolve) => setImmediate(resolve));
      // From here on it is being stopped (fence/self-fence.ts).
      if (clock.now() >= deadline - gracefulStopMs(ttlMs)) return false;
    }
    return true;
  };
  keeper.startRenewals(ttlMs, retryTimeoutMs, null);
  await pass(STEP_MS);
  const campaign = keeper.campaign(1, 0);
  await pass(100 + after);
  expect((await campaign).won).toBe(true);
  client.fault = () => 'lost request';
  const left = await pass(outageMs);
  client.fault = () => null;
  return left && (await pass(ttlMs));
}

/** Moments between two renewals at which an outage may begin. */
const MOMENTS = 4;

describe.each([
  [3, 1, 1.5],
  [5, 2, 2.7],
  [10, 3, 6],
  [30, 10, 21],
])('with ttl %i and retry_timeout %i', (ttl, retryTimeout, seconds) => {
  const everywhere = async (outageMs: number): Promise<boolean> => {
    const moments = Array.from({ length: MOMENTS }, (_none, at) => (at * ttl * 1000) / 6 / MOMENTS);
    const outcomes = await Promise.all(
      moments.map((moment) => survives(ttl * 1000, retryTimeout * 1000, outageMs, moment)),
    );
    return outcomes.every(Boolean);
  };

  it(`etcd may be silent for ${seconds} s, and not for a quarter more`, async () => {
    expect(await everywhere(seconds * 1000)).toBe(true);
    expect(await everywhere(seconds * 1250)).toBe(false);
  });
});
