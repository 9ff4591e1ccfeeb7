/** A leader whose PostgreSQL ends at each start, where nobody else can lead. */
import { expect, test } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Decision } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const WHY = 'configuration file "postgresql.auto.conf" contains errors';

/** What is decided so many milliseconds after the last of so many failures. */
const after = (ago: number, times: number, members = ['n1']): Decision =>
  decide(
    given.leader({
      cluster: given.known(given.cluster({ members: members.map((name) => given.member(name)) })),
      postgres: given.stopped('in production'),
      memory: given.memory({
        lastRole: 'primary',
        failures: Array.from({ length: times }, () => ({
          kind: 'start' as const,
          at: given.NOW - ago,
          why: WHY,
        })),
      }),
    }),
  );

test('it is started again at once, then after pauses that say what was in the way', () => {
  expect(after(10, 1).rule).toBe('lead.restart-in-place');
  expect(after(10, 2)).toMatchObject({ rule: 'lead.pause', steps: [] });
  expect(after(10, 2).why).toContain(WHY);
  expect(after(1000, 2).rule).toBe('lead.restart-in-place');
});

test('no pause is longer than 5 s: what was in the way may be gone', () => {
  expect(after(4900, 10).rule).toBe('lead.pause');
  expect(after(5000, 10).rule).toBe('lead.restart-in-place');
});

test('another member that can lead is waited with for nothing', () => {
  expect(after(10, 10, ['n1', 'n2']).rule).toBe('lead.give-up');
});
