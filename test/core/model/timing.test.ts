/** The arithmetic of renewals. */
import { expect, it } from 'vitest';
import { leaderRenewalMs } from '../../../src/core/model/timing.ts';

/** The interval at which etcd checks for expired leases. */
const LOOK_MS = 500;

it.each([3, 6, 15, 20, 30, 60])(
  'at ttl %i, lease expiry is spread evenly between two checks of etcd',
  (ttl) => {
    const pause = leaderRenewalMs(ttl * 1000);
    const at = Array.from({ length: 40 }, (_, count) => (count * pause) % LOOK_MS).toSorted(
      (one, other) => one - other,
    );
    const gaps = at.map((one, index) => (at[index + 1] ?? LOOK_MS) - one);
    expect(Math.max(...gaps)).toBeLessThan(LOOK_MS / 3);
  },
);
