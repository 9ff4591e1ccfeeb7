/** Whole takeovers in virtual time, where their number is exact. */
import { expect, it } from 'vitest';
import { firstNumbers, runBatch, simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { generate, type Modes, type Schedule } from '../schedule.ts';

/** The fault hits the leader at each of these times, and ends within its lease. */
function schedule(kind: FaultKind, times: readonly number[], modes: Partial<Modes> = {}): Schedule {
  return {
    ...generate('takeover', [3, 3], [kind], { tagged: false }),
    timing: { ttl: 30, loop_wait: 10, retry_timeout: 10 },
    modes: {
      takeover: true,
      synchronous: 'quorum',
      strict: false,
      standbys: 1,
      failsafe: false,
      ...modes,
    },
    faults: times.map((at) => ({
      kind,
      at,
      forMs: 15_000,
      who: 'leader',
      other: 'n1',
      amount: 0.5,
    })),
    quietAt: 60_000,
  };
}

it.each<[string, number, Schedule]>([
  ['a leader that is cut off', 1, schedule('isolate', [30_000])],
  ['a second failure within the first lease', 2, schedule('node crash', [30_000, 35_000])],
  [
    'a frozen leader in strict priority mode',
    1,
    schedule('machine pause', [30_000], { synchronous: 'on', strict: true }),
  ],
  ['a leader that has only lost etcd', 0, schedule('cut off store', [30_000])],
  ['a dead leader without the setting', 0, schedule('node crash', [30_000], { takeover: false })],
])('%s: %i takeovers', { timeout: 120_000 }, async (_name, takeovers, given) => {
  expect(await simulate(given)).toMatchObject({ violations: [], lost: 0, takeovers });
});

it('loses nothing with further faults around the vote', { timeout: 120_000 }, async () => {
  const batch = {
    seed: 'test',
    nodes: [3, 5],
    kinds: [],
    takeovers: true,
    mostViolations: 1,
  } as const;
  const totals = await runBatch(batch, firstNumbers(20));
  expect(totals).toMatchObject({ found: [], lost: 0 });
  expect(totals.takeovers).toBeGreaterThan(5);
});
