/** A primary whose daemon was stopped in a pause runs on after the cluster is resumed. */
import { describe, expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import { type Fault, generate, type Modes, SAMPLE_MODES } from '../schedule.ts';

const STOPPED: Fault = {
  kind: 'daemon stopped in a pause',
  at: 20_000,
  forMs: 90_000,
  who: 'leader',
  other: 'n1',
  amount: 0,
};

describe.each<Modes['synchronous']>(['off', 'quorum'])('synchronous_mode %s', (synchronous) => {
  async function promotionsAfter(...faults: readonly Fault[]): Promise<number> {
    const { violations, rules, promotions } = await simulate({
      ...generate('resume', [3, 3], ['wall jump'], {}),
      timing: { ttl: 10, loop_wait: 2, retry_timeout: 3 },
      modes: {
        ...(synchronous === 'quorum' && SAMPLE_MODES),
        ...{ synchronous, strict: false, standbys: 1, failsafe: false },
      },
      faults,
      quietAt: 140_000,
      leastMs: 0,
    });
    expect(violations).toEqual([]);
    expect(rules).toHaveProperty(['campaign.still-paused']);
    return promotions;
  }

  it('keeps that primary until its daemon is back', async () => {
    expect(await promotionsAfter(STOPPED)).toBe(0);
  });

  it('keeps it although the other daemons have restarted, and know nothing of the pause', async () => {
    expect(await promotionsAfter({ ...STOPPED, amount: 0.9 })).toBe(0);
  });

  it('replaces it once its machine is lost', async () => {
    const leader = { ...STOPPED, kind: 'node crash', at: 28_000, forMs: 80_000 } as const;
    expect(await promotionsAfter(STOPPED, leader)).toBe(1);
  });
});
