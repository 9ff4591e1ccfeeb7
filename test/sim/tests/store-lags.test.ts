/** A watch is a hint and no more (rule F1). */
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import { type Fault, generate } from '../schedule.ts';

const ASKED_AT = 41_000;
const LOOP_WAIT_MS = 10_000;
const OF_LEADER = { who: 'leader', other: 'n1', amount: 0.65 };

/** From the request for a switchover until its leader acts on it, virtual ms. */
async function heardAfter(...faults: Fault[]): Promise<number> {
  const { lines, violations } = await simulate(
    {
      ...generate('watch', [3, 3], [], { synchronous: 'off', tagged: false }),
      timing: { ttl: 30, loop_wait: LOOP_WAIT_MS / 1000, retry_timeout: 10 },
      faults: [...faults, { kind: 'switchover', at: ASKED_AT, forMs: 0, ...OF_LEADER }],
    },
    true,
  );
  expect(violations).toEqual([]);
  return (
    (lines.find(({ text }) => text.includes('[hand-over.requested]'))?.at ?? Number.NaN) - ASKED_AT
  );
}

it('a leader whose watch has lost a request finds it within loop_wait', async () => {
  const ms = await heardAfter({ kind: 'watch compacted', at: 20_000, forMs: 60_000, ...OF_LEADER });
  expect(ms).toBeGreaterThan(await heardAfter());
  expect(ms).toBeLessThan(LOOP_WAIT_MS + 100);
});
