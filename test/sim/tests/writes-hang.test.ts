/** A disk that takes no writes, while its leader has one to make: it loses its place as soon as without (field D67). */
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import { generate, type Schedule } from '../schedule.ts';

const HANGS_AT = 40_000;

it('a leader that has to exchange a standby just then loses its place in time', async () => {
  const modes = { failsafe: false, synchronous: 'on', strict: false, standbys: 1 } as const;
  const drawn = generate('writes', [3, 3], [], { ...modes, unguarded: false });
  const schedule: Schedule = {
    ...drawn,
    timing: { ttl: 10, loop_wait: 3, retry_timeout: 3 },
    narrow: [],
    quietAt: 110_000,
    faults: [
      // By the amount: writes alone. n2 leads, and n1 is its standby.
      { kind: 'disk hangs', at: HANGS_AT, forMs: 50_000, who: 'n2', other: 'n2', amount: 0.1 },
      { kind: 'node crash', at: HANGS_AT + 200, forMs: 1500, who: 'n1', other: 'n2', amount: 0.5 },
    ],
  };
  const { lines, violations } = await simulate(schedule, true);
  expect(violations).toEqual([]);
  const after = (text: string): number | undefined =>
    lines.find((line) => line.at > HANGS_AT && line.text.includes(text))?.at;
  const gone = after('leader key of n2 is gone') ?? Number.POSITIVE_INFINITY;
  // Without a deadline for the write: 38 s, by the health gate of the lease.
  expect(gone - HANGS_AT).toBeLessThan(20_000);
  expect(after('[lead.disk-hangs]')).toBeLessThan(gone);
});
