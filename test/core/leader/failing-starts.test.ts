/** A leader whose PostgreSQL fails at each start while no other member can lead. */
import { expect, test } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Decision } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const WHY = 'configuration file "postgresql.auto.conf" contains errors';

/** The decision at a given time after the last of a given number of failures. */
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

test('it is started again at once, then after delays whose reason names the failure', () => {
  expect(after(10, 1).rule).toBe('lead.restart-in-place');
  expect(after(10, 2)).toMatchObject({ rule: 'lead.pause', steps: [] });
  expect(after(10, 2).why).toContain(WHY);
  expect(after(1000, 2).rule).toBe('lead.restart-in-place');
});

test('no delay is longer than 5 s, because the cause may be gone', () => {
  expect(after(4900, 10).rule).toBe('lead.pause');
  expect(after(5000, 10).rule).toBe('lead.restart-in-place');
});

test('there is no delay if another member can lead', () => {
  expect(after(10, 10, ['n1', 'n2']).rule).toBe('lead.give-up');
});
