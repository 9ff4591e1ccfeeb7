/** When pre_promote refuses, the member releases the leader key and stays out of the race for one ttl. */
import { describe, expect, it } from 'vitest';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { JobState, Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const refused = (agoMs: number): Partial<Observation> => ({
  memory: given.memory({ lastRole: 'replica', promotionRefused: given.NOW - agoMs }),
});
const winner = (change: Partial<Observation>): Observation =>
  given.leader({ postgres: given.running(given.standbySql()), ...change });
const free = (change: Partial<Observation>): Observation =>
  given.replica({
    cluster: given.known(given.leaderless()),
    peers: [given.peer('n3', 5000)],
    ...change,
  });

/** Timeline 2 was reserved in the transaction that took the key, at revision 5. */
const claimed = given.known(
  given.cluster({
    timelines: {
      claims: [
        [1, 'n1'],
        [2, 'n1'],
      ],
      modRevision: 5,
    },
  }),
);

const cases: readonly Case[] = [
  {
    given: 'one that reserved a timeline with the key',
    observation: winner({ ...refused(100), cluster: claimed }),
    rule: 'lead.pre-promote',
    steps: ['unclaim', 'resign'],
    because: 'PostgreSQL was never asked to promote, and timeline numbers are limited (S6)',
  },
  {
    given: 'one that has been promoted to it before',
    observation: winner({
      cluster: claimed,
      memory: given.memory({ promotionRefused: given.NOW - 100, promotedHere: [2] }),
    }),
    rule: 'lead.pre-promote',
    steps: ['resign'],
    because: 'a number is never used twice (S6)',
  },
  {
    given: 'a standby that has won, and that the script has refused',
    observation: winner(refused(100)),
    rule: 'lead.pre-promote',
    steps: ['resign'],
    because: 'another member is to lead, at once',
  },
  {
    given: 'one that has won again after ttl',
    observation: winner(refused(30_001)),
    rule: 'lead.promote',
    steps: [{ do: 'claim', claim: 2 }, promotesTo(2)],
    because: 'the script is asked anew',
  },
  {
    given: 'a free key, shortly after the refusal',
    observation: free(refused(100)),
    rule: 'campaign.pre-promote',
    steps: [],
    because: 'others have ttl to take it',
  },
  {
    given: 'a free key, ttl after the refusal',
    observation: free(refused(30_001)),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it may be the last one left',
  },
  {
    given: 'a free key, a short ttl after the refusal',
    observation: free({ ...refused(5001), settings: given.settings({ ttlMs: 5000 }) }),
    rule: 'campaign.pre-promote',
    steps: [],
    because: 'others may wait that long for members that are away',
  },
];

const promoted = (outcome: Partial<NonNullable<JobState['outcome']>>): JobState => {
  const job = given.ended('promote', true);
  return { ...job, outcome: { ok: true, why: '', endedAt: 7, ...outcome } };
};
const after = (...jobs: readonly JobState[]): Memory['promotionRefused'] =>
  jobs.reduce(
    (memory, ended) =>
      remember(memory, {
        now: 10,
        name: 'n2',
        cluster: given.known(given.leaderless()),
        postgres: given.running(given.standbySql()),
        lease: given.ownLease('n2'),
        job: ended,
        ended,
      }),
    newMemory(0, { promotedHere: [], leaseId: null }),
  ).promotionRefused;

describe('a promotion that is refused', () => {
  itDecides(cases);

  it('is remembered until one succeeds', () => {
    const no = promoted({ ok: false, refused: true });
    expect(after(no)).toBe(7);
    expect(after(no, given.ended('start', true))).toBe(7);
    expect(after(no, promoted({ ok: false }))).toBe(7);
    expect(after(no, promoted({}))).toBeNull();
    expect(after(promoted({ ok: false }))).toBeNull();
  });
});
