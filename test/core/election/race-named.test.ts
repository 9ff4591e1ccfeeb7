/** The race while the named candidate of a switchover or manual failover may never take the key. */
import { describe } from 'vitest';
import { NO_MEMBERS } from '../../../src/core/memory/former-members.ts';
import type { Handover, Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const race: Case['steps'] = [{ do: 'campaign', claim: 2 }, promotesTo(2)];
const toOther = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 50 };

/** n3 was named and answers, but does not take the key. n2 has the shutdown checkpoint too, or lacks a little WAL. */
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

/** n3 has more WAL, and last read etcd the given time ago. */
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

/** n3 has made a failsafe promise that this member does not know of. */
const promised = (promisedTo: string, handover: Handover | null = null): Observation =>
  given.contender({
    cluster: given.known(given.leaderless({ handover })),
    peers: [{ ...given.peer('n3', 5000), told: { promisedTo } }],
  });

/** n4 has more WAL and no member key, and the leader key has been free for the given time. */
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
    given: 'the same, where this member was frozen during its observation',
    observation: keyless(ttlMs + 1, { readAt: given.NOW - ttlMs / 2 }),
    rule: 'campaign.race',
    steps: [],
    because: 'nobody has waited for it',
  },
  {
    given: 'the same, where this member was frozen before its observation',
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
    because: 'a member whose every observation is slow must not wait forever',
  },
  {
    given: 'a member with more WAL that has long not read etcd, like this one until a moment ago',
    observation: ahead(2 * ttlMs, given.NOW + 1000),
    rule: 'campaign.race',
    steps: [],
    because: 'it may be back at any moment',
  },
  {
    given: 'a member that has promised another one that it may go on without etcd',
    observation: promised('n1'),
    rule: 'campaign.race',
    steps: [],
    because: 'that one leads, though no key is left of it',
  },
  {
    given: 'the same of one that has released the lease since',
    observation: promised('n1', { ...toOther, candidate: null }),
    rule: 'campaign.race',
    steps: race,
    because: 'it no longer relies on the promise',
  },
  {
    given: 'a member that has promised this one the same',
    observation: promised('n2'),
    rule: 'campaign.race',
    steps: race,
    because: 'no other member leads',
  },
  {
    given: 'a member that has more, and has read etcd within a ttl',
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
    because: 'it cannot take the key, and no member would ever lead',
  },
  {
    given: 'a failover to a member that could not be promoted',
    observation: gaveBack(null),
    rule: 'campaign.race',
    steps: race,
    because: 'it has said so, and no member would lead',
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
    because: 'it may be cut off from etcd, and nothing is lost',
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
    because: 'it may be cut off from etcd, and nothing is lost',
  },
  {
    given: 'the same where this one lacks the shutdown checkpoint',
    observation: idle(5001, 5001),
    rule: 'campaign.race',
    steps: [],
    because: 'a planned switchover loses nothing',
  },
];

describe('the race with a named candidate', () => {
  itDecides(cases);
});
