/** What `npm run overload` counts. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { anyOf, DEMOTING_RULES, difference, evidence } from '../../../scripts/overload/evidence.ts';

const NOTHING = { demotions: 0, fenceShots: 0, leaderChanges: 0, takeovers: 0 };

describe('evidence of a demotion', () => {
  it.each([
    { log: 'INFO: no action. I am (n1), the leader with the lock [lead.steady]', is: {} },
    {
      log: 'INFO: the store cannot be read and the lease is over: demoting [blind.demote]',
      is: { demotions: 1 },
    },
    { log: 'INFO: n2 holds the lease; stopping our primary [follow.demote]', is: { demotions: 1 } },
    {
      log: 'ERROR: the lease could not be renewed in time: stopping PostgreSQL before the lease expires',
      is: { fenceShots: 1 },
    },
    {
      log: 'ERROR: killed 12 processes of PostgreSQL because the lease is expiring',
      is: { fenceShots: 1 },
    },
  ])('in a log: $log', ({ log, is }) => {
    const found = evidence(['', log], '');
    expect(found).toEqual({ ...NOTHING, ...is });
    expect(anyOf(found)).toBe(Object.keys(is).length > 0);
  });

  it("in the leader key: an end of it, not the holder's own writes", () => {
    const watched =
      'PUT\n/service/demo/leader\nn1\nDELETE\n/service/demo/leader\n\nPUT\n/service/demo/leader\nn2\n';
    expect(evidence([], watched)).toEqual({ ...NOTHING, leaderChanges: 1 });
  });

  it('in the leader key: a takeover overwrites the name of another member', () => {
    const put = (...values: string[]) =>
      `PUT\n${values.map((value) => `/service/demo/leader\n${value}\n`).join('')}`;
    const found = evidence([], put('n1') + put('n1', 'n1') + put('n1', 'n10'));
    expect(found).toEqual({ ...NOTHING, takeovers: 1 });
    expect(anyOf(found)).toBe(true);
  });

  it('knows rules that exist', () => {
    const folder = join(import.meta.dirname, '../../../src/core');
    const text = readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts'))
      .map((file) => readFileSync(join(folder, file), 'utf8'))
      .join('');
    expect(DEMOTING_RULES.filter((rule) => !text.includes(`'${rule}'`))).toEqual([]);
  });

  it('counts from a beginning', () => {
    const before = { demotions: 1, fenceShots: 2, leaderChanges: 3, takeovers: 1 };
    const after = { demotions: 2, fenceShots: 2, leaderChanges: 5, takeovers: 4 };
    expect(difference(before, after)).toEqual({
      demotions: 1,
      fenceShots: 0,
      leaderChanges: 2,
      takeovers: 3,
    });
  });
});
