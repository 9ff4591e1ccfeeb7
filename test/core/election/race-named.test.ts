/** The race while somebody is named who may never take the key: the candidate of a hand-over, or an operator's. */
import { describe } from 'vitest';
import { NO_MEMBERS } from '../../../src/core/memory/former-members.ts';
import type { Handover, Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const race: Case['steps'] = [{ do: 'campaign', claim: 2 }, promotesTo(2)];
const toOther = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 50 };

/** n3 was named and answers, and takes no key; n2 holds the end too, or lacks a little. */
const idle = (leaderlessMs: number, floorLsn = 5000): Observation =>
  given.contender({
    cluster: given.known(given.leaderless({ handover: { ...toOther, floorLsn } })),
    peers: [given.peer('n3', floorLsn)],
    memory: given.memory({ lastRole: 'replica', leaderlessSince: given.NOW - leaderlessMs }),
  });

/** An operator asked for a failover to n3, which was elected and has given the key back. */
const gaveBack = (floorLsn: number | null, leaderlessMs = 1000): Observation =>
  given.contender({
    cluster: given.known(
      given.leaderless({
        failover: { leader: null, candidate: 'n3', scheduledAt: null, modRevision: 51 },
        handover: { ...toOther, leader: 'n3', floorLsn, candidate: null },
      }),
    ),
    peers: [given.peer('n3', 5000)],
    memory: given.memory({
      lastLeader: { ...given.LAST_LEADER, name: 'n3' },
      leaderlessSince: given.NOW - leaderlessMs,
    }),
  });

/** n3 has more, and read the store last so long ago. */
const ahead = (readMs: number, keptUntil = 0): Observation =>
  given.contender({
    memory: given.memory({
      leaderlessSince: given.NOW - 5001,
      members: { ...NO_MEMBERS, keptUntil },
    }),
    peers: [{ ...given.peer('n3', 5001), told: { readMs } }],
    postgres: given.running(given.standbySql('n1', { walReceiver: null, follows: false })),
  });
const { ttlMs } = given.settings();

/** n3 goes by its promise, of which this member knows nothing. */
const promised = (promisedTo: string, handover: Handover | null = null): Observation =>
  given.contender({
    cluster: given.known(given.leaderless({ handover })),
    peers: [{ ...given.peer('n3', 5000), told: { promisedTo } }],
  });

/** n4 has more and no key, and nobody has led for so long. */
const keyless = (leaderlessMs: number, read: Partial<typeof NO_MEMBERS>): Observation => ({
  ...ahead(0),
  peers: [given.peer('n4', 5001)],
  memory: given.memory({
    leaderlessSince: given.NOW - leaderlessMs,
    members: { ...NO_MEMBERS, readAt: given.NOW, ...read },
  }),
});

const cases: readonly Case[] = [
  {
    given: 'a member that has more, and was seen without a key for a ttl',
    observation: keyless(ttlMs + 1, {}),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it cannot take the leader key either',
  },
  {
    given: 'the same, where this node has stood still in its look',
    observation: keyless(ttlMs + 1, { readAt: given.NOW - ttlMs / 2 }),
    rule: 'campaign.race',
    steps: [],
    because: 'nobody has waited for it (simulator, test-62276)',
  },
  {
    given: 'the same, where this node stood still before its look',
    observation: keyless(ttlMs + 1, { keptUntil: given.NOW + 1000 }),
    rule: 'campaign.race',
    steps: [],
    because: 'nobody has waited for it',
  },
  {
    given: 'the same after twice ttl',
    observation: keyless(2 * ttlMs + 1, { keptUntil: given.NOW + 1000 }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'a node whose every look is slow must not wait for ever',
  },
  {
    given:
      'a member that has more and has not read the store for long, as this one until a moment ago',
    observation: ahead(2 * ttlMs, given.NOW + 1000),
    rule: 'campaign.race',
    steps: [],
    because: 'it may be back at any moment (simulator, c1-1-12451)',
  },
  {
    given: 'a member that has promised another one that it may go on without the store',
    observation: promised('n1'),
    rule: 'campaign.race',
    steps: [],
    because: 'that one leads, though no key is left of it (simulator, v1-0-15099)',
  },
  {
    given: 'the same of one that has released the lease since',
    observation: promised('n1', { ...toOther, candidate: null }),
    rule: 'campaign.race',
    steps: race,
    because: 'it relies on nobody any more',
  },
  {
    given: 'a member that has promised this one the same',
    observation: promised('n2'),
    rule: 'campaign.race',
    steps: race,
    because: 'nobody else leads',
  },
  {
    given: 'a member that has more, and has read the store within a ttl',
    observation: ahead(ttlMs),
    rule: 'campaign.race',
    steps: [],
    because: 'a lagging copy is not promoted while a better one lives',
  },
  {
    given: 'the same that has not',
    observation: ahead(2 * ttlMs),
    rule: 'campaign.race',
    steps: race,
    because: 'it cannot take the key, and nobody would ever lead (simulator, t7-0-7831)',
  },
  {
    given: 'a failover to a member that could not be promoted',
    observation: gaveBack(null),
    rule: 'campaign.race',
    steps: race,
    because: 'it has said so, and nobody would lead (simulator, s9-0-260)',
  },
  {
    given: 'a failover to a member that was stopped in between, and is back',
    observation: gaveBack(5000),
    rule: 'campaign.race',
    steps: [],
    because: 'it is what the operator wants',
  },
  {
    given: 'the same for more than 5 s',
    observation: gaveBack(5000, 5001),
    rule: 'campaign.race',
    steps: race,
    because: 'it may be cut off from the store, and nothing is lost (simulator, t3-0-5801)',
  },
  {
    given: 'a named member that answers, and has not taken the key for 5 s',
    observation: idle(5000),
    rule: 'campaign.race',
    steps: [],
    because: 'it goes first',
  },
  {
    given: 'the same for longer',
    observation: idle(5001),
    rule: 'campaign.race',
    steps: race,
    because: 'it may be cut off from the store, and nothing is lost (simulator, out3-1058)',
  },
  {
    given: 'the same where this one lacks the end',
    observation: idle(5001, 5001),
    rule: 'campaign.race',
    steps: [],
    because: 'a planned hand-over loses nothing',
  },
];

describe('the race while somebody is named', () => {
  itDecides(cases);
});
