/** A bootstrap whose completion was not recorded in etcd (rule S8). */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { MemberRole, Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';

const owner = (postgres: PostgresFacts, role: MemberRole): Observation =>
  given.contender({
    name: 'n2',
    postgres,
    memory: given.memory({ lastLeader: null }),
    cluster: given.known(
      given.leaderless({
        initialize: { kind: 'bootstrapping', owner: 'n2', modRevision: 3 },
        members: [given.member('n2', { role, timeline: null })],
      }),
    ),
  });

it('complete data replaces the bootstrap marker with its system identifier in one step', () => {
  const { steps } = decide(owner(given.stopped('in production'), 'uninitialized'));
  expect(steps).toEqual([
    { do: 'releaseInitialize', modRevision: 3, leaving: expect.stringMatching(/^\d+$/) },
  ]);
});

itDecides([
  {
    given: 'the data of a standby, of which the member key says nothing yet',
    observation: owner(
      given.stopped('shut down in recovery', { standbySignal: true }),
      'uninitialized',
    ),
    rule: 'join.bootstrap-failed',
    steps: [],
    because: 'another member would make a second cluster, and shut this one out',
  },
  {
    given: 'the data of a standby',
    observation: owner(given.stopped('shut down in recovery', { standbySignal: true }), 'replica'),
    rule: 'join.bootstrap-failed',
    steps: ['releaseInitialize'],
    because: 'its primary may serve without being known to this etcd',
  },
  {
    given: 'data that were never finished',
    observation: owner(
      given.stopped('in production', { interrupted: 'bootstrap' }),
      'uninitialized',
    ),
    rule: 'join.bootstrap-failed',
    steps: ['releaseInitialize'],
    because: 'any member may bootstrap again',
  },
]);

it('waits retry_timeout for the first answer after a successful bootstrap', () => {
  const postgres = given.running(given.primarySql(), { sql: given.unknown('slow login') });
  const seen = { ...owner(postgres, 'uninitialized'), job: given.ended('bootstrap', true) };
  expect(decide(seen)).toMatchObject({ rule: 'join.finish-bootstrap', steps: [] });
  const later = { ...seen, now: seen.now + seen.settings.retryTimeoutMs };
  expect(decide(later).rule).toBe('join.bootstrap-failed');
});
