import { expect, it } from 'vitest';
import { scheduleOf, simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { generate, type Modes } from '../schedule.ts';

const MIXED: readonly FaultKind[] = [
  'store wiped',
  'node crash',
  'disk lost',
  'reinitialize',
  'switchover',
  'pause',
  'key deleted',
];

it.each<[string, readonly FaultKind[], Partial<Modes>]>([
  ['any-faults', [], {}],
  // Members are cloned at different times, and the new standby leader lacks WAL that one of them needs.
  ['2-7', MIXED, {}],
  ['2-49', MIXED, {}],
  ['elections', ['node crash', 'isolate', 'switchover'], {}],
  ['emptied', ['store wiped', 'key deleted', 'daemon crash'], {}],
  ['outages', ['store outage', 'cut off store'], { failsafe: true }],
  ['synchronous', ['kill postmaster', 'daemon restart', 'pause'], { synchronous: 'on' }],
])(
  'a standby cluster converges and takes over: %s',
  { timeout: 120_000 },
  async (seed, kinds, modes) => {
    const { violations, rules } = await simulate(
      generate(seed, [3, 3], kinds, { ...modes, standbyCluster: true }),
    );
    expect(violations).toEqual([]);
    expect(Object.keys(rules)).toEqual(
      expect.arrayContaining(['standby.bootstrap', 'standby.demoted', 'lead.promote']),
    );
  },
);

it.each(['70104-45', '70104-180', '70104-337'])(
  'a replica that missed a remote failover, and whose leader lacks that WAL, catches up: %s',
  { timeout: 120_000 },
  async (seed) => {
    const batch = { seed: '70104', nodes: [3, 7], kinds: [], mostViolations: 1 } as const;
    const { violations, rules } = await simulate(
      scheduleOf({ ...batch, modes: { standbyCluster: true } }, seed),
    );
    expect(violations).toEqual([]);
    expect(rules).toHaveProperty(['standby.bypass']);
  },
);
