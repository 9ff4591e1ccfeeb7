/** The race with members on a timeline that etcd does not know of. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { rememberLeader } from '../../../src/core/memory/last-leader.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, Member, Observation, PeerFacts } from '../../../src/core/model/model.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';

const TTL_MS = given.settings().ttlMs;
const leads = { rule: 'campaign.race', steps: ['campaign', 'startJob'] };
const waits = { rule: 'campaign.race', steps: [] };
const standsStill = { rule: 'campaign.stand-still', steps: ['follow'] };

/** The member key of n1 while it was the leader. */
function ledBy(record: Partial<Member>, before: Memory['lastLeader'] = null): Memory['lastLeader'] {
  const n1 = given.member('n1', { role: 'primary', tenure: null, ...record });
  const cluster = given.known(given.cluster({ members: [n1] }));
  const earlier = { lastLeader: before, leaderlessSince: null };
  return rememberLeader(earlier, { now: 0, name: 'n2', cluster }, false).lastLeader;
}

/** etcd records timeline 1. n2 is on timeline `own` at 5000, and n3 is where its answer says. */
function race(own: number, n3: PeerFacts, leaderlessMs = 100, ledOn?: number): Observation {
  const timeline = n3.answer.known ? n3.answer.value.timeline : null;
  const members = [given.member('n2', { timeline: own }), given.member('n3', { timeline })];
  return given.contender({
    cluster: given.known(given.leaderless({ members })),
    postgres: given.running(given.standbySql('n1', { timeline: own })),
    peers: [n3],
    vanishedLeaseMs: given.known(0),
    memory: given.memory({
      lastRole: 'replica',
      leaderlessSince: given.NOW - leaderlessMs,
      lastLeader: ledOn === undefined ? null : ledBy({ timeline: ledOn }),
    }),
  });
}

describe('after a Patroni whose timeline is not in /history', () => {
  const onIt = given.peer('n3', 6000, { timeline: 3 });
  itDecides([
    {
      given: 'both on it, the other one ahead',
      observation: race(3, onIt),
      ...standsStill,
      because: 'that one has writes which this one lacks',
    },
    {
      given: 'both on it, the other one behind',
      observation: race(3, given.peer('n3', 4000, { timeline: 3 })),
      ...leads,
      because: 'one member has to lead',
    },
    {
      given: 'this member on it, and saw the leader there',
      observation: race(3, given.peer('n3', 6000), 100, 3),
      ...leads,
      because: 'that promotion was not a manual one',
    },
    {
      given: 'this member on it, and saw the leader on another',
      observation: race(3, given.peer('n3', 6000), 100, 2),
      ...waits,
      because: 'it may have been promoted by hand (field D44)',
    },
    {
      given: 'the other one on it, and this one saw the leader there',
      observation: race(1, onIt, 100, 3),
      ...waits,
      because: 'that one has what the leader wrote',
    },
    {
      given: 'the same, and it has not taken the key in 5 s',
      observation: race(1, onIt, 5001, 3),
      ...leads,
      because: 'it may not have seen the leader there, and wait for this one',
    },
    {
      given: 'the other one on it, and nobody saw a leader there',
      observation: race(1, onIt),
      ...leads,
      because: 'it may have been promoted by hand',
    },
  ]);

  it('its timeline is what its record said as a primary, also once it has stopped', () => {
    const led = ledBy({ timeline: 3 });
    expect(led?.timeline).toBe(3);
    expect(ledBy({ role: 'demoted', timeline: null }, led)?.timeline).toBe(3);
    expect(ledBy({ state: 'stopping', timeline: null }, led)?.timeline).toBe(3);
    expect(ledBy({ role: 'replica', timeline: 3 })?.timeline).toBeUndefined();
    expect(ledBy({ timeline: 3, tenure: given.member('n1').tenure })?.timeline).toBeUndefined();
  });
});

describe('in synchronous mode after a Patroni that once led as Tenure', () => {
  const named = (history: ClusterView['history'], ledOn?: number): Observation => {
    const seen = race(3, given.peer('n3', 6000, { timeline: 3 }), 100, ledOn);
    const sync = { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 4 };
    const cluster = given.known(given.leaderless({ sync, history }));
    return { ...seen, cluster, settings: given.settings({ synchronousMode: 'on' }) };
  };
  const recorded = [{ timeline: 2, switchLsn: 4000, reason: '' }];
  const steps = ['campaign', 'setSynchronousNames', 'startJob'];
  itDecides([
    {
      given: 'a member that /sync does not name is ahead',
      observation: named([]),
      ...leads,
      steps,
      because: 'that one may not lead',
    },
    {
      given: 'the same with its timeline in /history',
      observation: named(recorded, 3),
      ...leads,
      steps,
      because: 'no other member has led since',
    },
  ]);
});

it('skips the number that a Patroni may have taken unseen', () => {
  const claim = (lastLeader: Memory['lastLeader']): unknown => {
    const seen = race(1, given.peer('n3', 5000));
    return decide({ ...seen, memory: { ...seen.memory, lastLeader } }).steps[0];
  };
  expect(claim(ledBy({ role: 'replica' }))).toMatchObject({ claim: 3 });
  expect(claim(ledBy({ timeline: 1 }))).toMatchObject({ claim: 2 });
  expect(claim(ledBy({ role: 'replica', tenure: given.member('n1').tenure }))).toMatchObject({
    claim: 2,
  });
});

describe('a member that is ahead, and has not read etcd for more than a ttl', () => {
  const blind = (readMs: number, leaderlessMs = TTL_MS, lsn = 6000): Observation =>
    race(1, { ...given.peer('n3', lsn), told: { readMs } }, leaderlessMs);
  const keyless = (claimed: number): Observation => {
    const seen = race(1, given.peer('n3', 6000, { claimed }), TTL_MS + 500);
    const cluster = given.known(given.leaderless({ members: [given.member('n2')] }));
    return { ...seen, cluster, memory: { ...seen.memory, memberSince: given.NOW - 2 * TTL_MS } };
  };
  const longestMs = TTL_MS + given.settings().loopWaitMs + 3000;
  itDecides([
    {
      given: 'not for much more',
      observation: blind(longestMs),
      ...standsStill,
      because: 'it may refuse a restored etcd, and be back in a moment',
    },
    { given: 'for longer', observation: blind(longestMs + 1), ...leads, because: 'it is cut off' },
    {
      given: 'for longer, and the leader has just gone',
      observation: blind(longestMs + 1, 5000),
      ...waits,
      because: 'it gets the same short wait as a member that does not answer',
    },
    {
      given: 'the same, and it is not ahead after all',
      observation: blind(longestMs + 1, 5000, 4000),
      ...leads,
      because: 'nothing is lost with it',
    },
    {
      given: 'it has no member key, and knows of an election that etcd does not',
      observation: keyless(2),
      ...standsStill,
      because: 'it has had no time to write one',
    },
    {
      given: 'it has no member key, and knows no more',
      observation: keyless(1),
      ...leads,
      because: 'it is cut off',
    },
  ]);
});
