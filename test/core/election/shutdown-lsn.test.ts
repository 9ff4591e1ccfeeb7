/** n1 has switched over to n3, which cannot be promoted. n2 lacks the shutdown checkpoint and waits for n1. */
import { describe, expect, it } from 'vitest';
import { rememberUnmetShutdownLsn } from '../../../src/core/election/shutdown-lsn.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, Handover, Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

/** n2 is at 5000. */
const FLOOR = { leader: 'n1', floorLsn: 5001, timeline: 1, candidate: 'n3', modRevision: 50 };
const GIVEN_BACK = {
  leader: 'n3',
  floorLsn: null,
  timeline: null,
  candidate: null,
  modRevision: 60,
};
const { ttlMs } = given.settings();

const view = (change: Partial<ClusterView> = {}): Observation['cluster'] =>
  given.known(given.leaderless({ handover: GIVEN_BACK, floor: FLOOR, ...change }));

const after = (change: Partial<ClusterView> = {}, waitedMs = ttlMs): Observation =>
  given.contender({
    cluster: view(change),
    peers: [given.peer('n3', 5001)],
    memory: given.memory({
      lastLeader: { ...given.LAST_LEADER, name: 'n3' },
      leaderlessSince: given.NOW,
      unmetFloor: { modRevision: 50, since: given.NOW - waitedMs },
    }),
  });
const ending = (floor: Partial<Handover>): Observation => after({ floor: { ...FLOOR, ...floor } });

const barred = given.member('n1', { tags: { ...given.member('n1').tags, nofailover: true } });
const failover = { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 61 };
const leftOut = {
  ...after({ failsafe: { n2: 'http://n2', n3: 'http://n3' } }),
  settings: given.settings({ failsafeMode: true }),
};
const race: Case['steps'] = [{ do: 'campaign', claim: 2 }, promotesTo(2)];

const cases: readonly (readonly [string, Observation, Case['steps'], string])[] = [
  [
    'a member that lacks the shutdown checkpoint',
    after(),
    [],
    'the former leader may come back with it',
  ],
  ['one on an older timeline', ending({ timeline: 2, floorLsn: 5 }), [], 'it has diverged (S6)'],
  [
    'the same after a crash of the winner',
    after({ handover: null }),
    [],
    'the former leader was not started under it',
  ],
  ['one that holds the shutdown checkpoint', ending({ floorLsn: 5000 }), race, 'nothing is lost'],
  ['more than a ttl', after({}, ttlMs + 1), race, 'the former leader may be gone for good'],
  ['a former leader that may not lead', after({ members: [barred] }), race, 'it never will'],
  ['one that /failsafe leaves out', leftOut, race, 'it may not race'],
  ['the former leader itself', ending({ leader: 'n2' }), race, 'it is back'],
  ['a former leader that has given up too', ending({ leader: 'n3' }), race, 'it has had its turn'],
  ['a manual failover', after({ failover }), race, 'an operator takes the loss'],
];

describe('the race after a winner that could not be promoted', () => {
  itDecides(
    cases.map(([what, observation, steps, because]) => ({
      given: what,
      observation,
      rule: 'campaign.race',
      steps,
      because,
    })),
  );
});

describe('the wait for the former leader', () => {
  const first = { modRevision: 50, since: 1 };
  const seeing = (
    before: Memory['unmetFloor'],
    change?: Partial<ClusterView>,
  ): Memory['unmetFloor'] => rememberUnmetShutdownLsn(before, { now: 2, cluster: view(change) });

  it('begins when a winner has given the key back', () => {
    expect(seeing(null, { handover: FLOOR })).toBeNull();
    expect(seeing(null, { handover: null, leader: given.cluster().leader })).toBeNull();
    expect(seeing(null)).toEqual({ modRevision: 50, since: 2 });
  });

  it('continues through further attempts, and restarts after the next switchover', () => {
    expect(seeing(seeing(first, { handover: null }))).toEqual(first);
    expect(seeing(first, { floor: { ...FLOOR, modRevision: 55 } })?.since).toBe(2);
  });

  it('begins anew after a pause', () => {
    expect(rememberUnmetShutdownLsn(first, { now: 2, cluster: view(), paused: true })).toBeNull();
  });

  it('ends with a promotion', () => {
    const history = [{ timeline: 1, switchLsn: 5001, reason: 'no recovery target specified' }];
    expect(seeing(null, { history })).toBeNull();
  });
});
