/** The life of logical slots. test/mutants/simulator/slots.ts shows that the checks notice its faults. */
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import { slotSchedule } from '../slots/schedules.ts';

it.each(Array.from({ length: 8 }, (_, index) => `1-${index}`))(
  'the standbys restart to copy a slot, and every promise holds: %s',
  { timeout: 120_000 },
  async (seed) => {
    const { violations, rules } = await simulate(slotSchedule(seed, [3, 4], [], { slots: true }));
    expect(violations).toEqual([]);
    expect(rules).toHaveProperty(['follow.copy-slots']);
  },
);
