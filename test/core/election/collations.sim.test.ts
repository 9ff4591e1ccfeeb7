/** Whole simulated clusters in which the members have different collation versions. */
import { describe, expect, it } from 'vitest';
import { generate } from '../../sim/schedule.ts';
import { Simulation } from '../../sim/simulation.ts';

const SEEDS = Array.from({ length: 8 }, (_, index) => `collations-${index}`);
const libc = { n1: 'old', n2: 'new', n3: 'old', n4: 'new', n5: 'old' } as const;

describe.each(['off', 'on', 'quorum'] as const)('synchronous_mode %s', (synchronous) => {
  it.each(SEEDS)(
    'keeps all invariants and recovers from random faults: %s',
    async (seed) => {
      const schedule = { ...generate(seed, [3, 5], [], { synchronous }), libc };
      expect((await new Simulation(schedule, false).run()).violations).toEqual([]);
    },
    120_000,
  );
});
