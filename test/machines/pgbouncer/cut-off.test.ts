import { describe, expect, it } from 'vitest';
import { CUT_OFF_MS, CutOffTimer, type Reach } from '../../../src/machines/pgbouncer/cut-off.ts';

const ALONE: Reach = { etcd: false, primary: false, queries: 7 };

describe('a machine that reaches neither etcd nor a primary', () => {
  it('is cut off once PgBouncer has completed no query for ten seconds', () => {
    const timer = new CutOffTimer();
    const answers = [0, CUT_OFF_MS - 1, CUT_OFF_MS].map((at) => timer.isCutOff(ALONE, at));
    expect(answers).toEqual([false, false, true]);
  });

  it.each<[string, Partial<Reach>]>([
    ['etcd answers', { etcd: true }],
    ['a primary passes its check', { primary: true }],
    ['HAProxy does not answer', { primary: null }],
    ['PgBouncer does not answer', { queries: null }],
    ['PgBouncer completes a query', { queries: 8 }],
  ])('begins to count again when %s', (_, change) => {
    const timer = new CutOffTimer();
    timer.isCutOff(ALONE, 0);
    expect(timer.isCutOff({ ...ALONE, ...change }, CUT_OFF_MS)).toBe(false);
    const again = { ...ALONE, queries: 8 };
    expect(timer.isCutOff(again, CUT_OFF_MS)).toBe(false);
    expect(timer.isCutOff(again, 2 * CUT_OFF_MS)).toBe(true);
  });
});
