/** A leader whose data directory was replaced by a copy or a snapshot of before, within its ttl. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { Member, Observation } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

/** It held 5000 bytes of WAL, and n2 has so many. */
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

describe('a leader whose daemon has just begun, beside data that are stopped', () => {
  it.each(['in production', 'shut down'] as const)(
    'lets a member lead that has more from it: %s',
    (state) => {
      const decision = decide(back({ position: 5001, timeline: 2 }, state));
      expect(decision.rule).toBe('lead.older-data');
      expect(decision.steps.at(-1)).toMatchObject({ do: 'resign', candidate: 'n2' });
    },
  );

  it.each([
    ['nobody has more', back({ position: 5000, timeline: 2 })],
    ['who has more has the rest of a record alone', back({ position: 8192, timeline: 2 })],
    ['who has more has a switched segment', back({ position: 16_777_216, timeline: 2 })],
    ['who has more is on a timeline that was left', back({ position: 9000, timeline: 1 })],
    ['who has more cannot lead', back({ position: 9000, timeline: 2, state: 'stopped' })],
    [
      'it is the daemon that saw it crash',
      back({ position: 9000, timeline: 2 }, undefined, 'primary'),
    ],
  ])('starts it in place where %s', (_when, observation) => {
    expect(decide(observation).rule).toBe('lead.restart-in-place');
  });
});
