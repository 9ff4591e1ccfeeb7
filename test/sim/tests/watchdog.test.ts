/** What no check asks for: a watchdog ends nothing without need. */
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import { type Fault, generate } from '../schedule.ts';

const TTL = { kind: 'ttl', who: 'leader', other: 'n1', forMs: 10_000, amount: 0 } as const;

async function story(...faults: readonly Fault[]): Promise<string> {
  const drawn = generate('watchdog', [3, 3], ['ttl'], {
    watchdog: true,
    device: 'tight',
    failsafe: false,
  });
  const timing = { ttl: 30, loop_wait: 10, retry_timeout: 10 };
  const { violations, lines } = await simulate({ ...drawn, timing, faults }, true);
  expect(violations).toEqual([]);
  return lines.map(({ text }) => text).join('\n');
}

it('a primary goes on while ttl is lowered and raised', async () => {
  const told = await story({ ...TTL, at: 20_000 }, { ...TTL, at: 40_000 });
  expect(told).toMatch(/timeout of 3000 ms now.*timeout of 28000 ms now/s);
  expect(told).not.toContain('before the lease expires');
});

it('a leader that loses the store right after ttl was lowered is stopped, and not reset', async () => {
  const told = await story({ ...TTL, at: 20_000 }, { ...TTL, kind: 'cut off store', at: 20_100 });
  expect(told).toContain('before the lease expires');
  expect(told).not.toContain('the watchdog resets the machine');
});
