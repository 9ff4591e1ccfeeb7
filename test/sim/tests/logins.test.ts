/** A leader whose logins fail gives way for damage of its own, and never for a cause that all members share. */
import { describe, expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { type Fault, generate, type Modes, SAMPLE_MODES, type Schedule } from '../schedule.ts';

const AT_MS = 20_000;

function fault(kind: FaultKind, forMs: number, changes: Partial<Fault> = {}): Fault {
  return { kind, at: AT_MS, forMs, who: 'leader', other: 'n1', amount: 0.5, ...changes };
}

describe.each<Modes['synchronous']>(['off', 'quorum'])('synchronous_mode %s', (synchronous) => {
  async function play(...faults: readonly Fault[]) {
    const schedule: Schedule = {
      ...generate('logins', [3, 3], ['wall jump'], {}),
      writers: 1,
      maximumLag: 1_048_576,
      timing: { ttl: 10, loop_wait: 3, retry_timeout: 3 },
      modes: {
        ...(synchronous === 'quorum' && SAMPLE_MODES),
        ...{ synchronous, strict: false, standbys: 1, failsafe: false },
      },
      faults,
      quietAt: Math.max(...faults.map(({ at, forMs }) => at + forMs)) + 30_000,
      leastMs: 0,
    };
    const { violations, rules, promotions } = await simulate(schedule);
    expect(violations).toEqual([]);
    return { rules: Object.keys(rules), promotions };
  }

  // The members' trials are seconds apart by then, so that either may be the first to notice the repair.
  it.each([71_500, 73_500])('keeps the primary through a repair after %i ms', async (ms) => {
    expect(await play(fault('all logins fail', ms))).toMatchObject({ promotions: 0 });
  });

  it('keeps it beside standbys of an earlier release', async () => {
    const shared = fault('all logins fail', 50_000, { amount: 0.1 });
    expect(await play(shared)).toMatchObject({ promotions: 0 });
  });

  it('keeps it beside a standby that has not replayed the cause', async () => {
    const paused = fault('replay paused', 55_000, { at: AT_MS - 1000, who: 'standby' });
    expect(await play(paused, fault('all logins fail', 50_000))).toMatchObject({ promotions: 0 });
  });

  it.each([
    ['lacks a file', 0.15],
    ['has lost its shared memory', 0.05],
  ])('replaces a primary that %s', async (_what, amount) => {
    const { rules, promotions } = await play(fault('logins fail', 32_000, { amount }));
    expect(rules).toContain('lead.hung');
    expect(promotions).toBe(1);
  });
});
