/** A leader whose data directory was replaced by an older copy or snapshot within its ttl. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { Member, Observation } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

/** The leader has 5000 bytes of WAL, and n2 has the given amount. */
const back = (
  replica: Partial<Member>,
  state: 'in production' | 'shut down' = 'in production',
  lastRole: Memory['lastRole'] = null,
): Observation =>
  given.leader({
    cluster: given.known(
      given.cluster({ members: [given.member('n1'), given.member('n2', replica)] }),
    ),
    postgres: given.stopped(state, { walEnd: given.known({ timeline: 2, lsn: 5000 }) }),
    memory: given.memory({ lastRole }),
  });

describe('a leader whose daemon has just started while PostgreSQL is stopped', () => {
  it.each(['in production', 'shut down'] as const)(
    'releases the key to a member that has more of its WAL: %s',
    (state) => {
      const decision = decide(back({ position: 5001, timeline: 2 }, state));
      expect(decision.rule).toBe('lead.older-data');
      expect(decision.steps.at(-1)).toMatchObject({ do: 'resign', candidate: 'n2' });
    },
  );

  it.each([
    ['no member has more', back({ position: 5000, timeline: 2 })],
    ['a member is ahead only by the rest of a record', back({ position: 8192, timeline: 2 })],
    ['a member is ahead only by a switched segment', back({ position: 16_777_216, timeline: 2 })],
    ['the member that is ahead is on an abandoned timeline', back({ position: 9000, timeline: 1 })],
    [
      'the member that is ahead cannot lead',
      back({ position: 9000, timeline: 2, state: 'stopped' }),
    ],
    [
      'it is the daemon that saw it crash',
      back({ position: 9000, timeline: 2 }, undefined, 'primary'),
    ],
  ])('starts it in place where %s', (_when, observation) => {
    expect(decide(observation).rule).toBe('lead.restart-in-place');
  });
});
