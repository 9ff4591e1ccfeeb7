import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { DEMOTING_RULES, disturbances, findChange } from '../../../scripts/chaos/disturbances.ts';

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
    expect(disturbances(log, [], 'n1')).toEqual({ ...NOTHING, ...is });
  });

  it.each([
    { given: 'another member overwrites it', holders: ['n2'], is: { takeovers: 1 }, winner: 'n2' },
    { given: 'n1 rewrites it first', holders: ['n1', 'n3'], is: { takeovers: 1 }, winner: 'n3' },
    { given: 'it ends', holders: [null, 'n2'], is: { leaderChanges: 1 }, winner: null },
    { given: 'it changed only before', holders: [], is: {}, winner: undefined },
  ])('in the leader key of n1: $given', ({ holders, is, winner }) => {
    const holdings = ['n3', 'n1', ...holders].map((holder, at) => ({ at, holder }));
    expect(disturbances('', holdings.slice(2), 'n1')).toEqual({ ...NOTHING, ...is });
    expect(findChange(holdings, 'n1', 2)?.holder).toBe(winner);
  });

  it('knows rules that exist', () => {
    const folder = join(import.meta.dirname, '../../../src/core');
    const text = readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts'))
      .map((file) => readFileSync(join(folder, file), 'utf8'))
      .join('');
    expect(DEMOTING_RULES.filter((rule) => !text.includes(`'${rule}'`))).toEqual([]);
  });
});
