/** n1 has handed over to n3, which cannot be promoted: n2 lacks the end, and waits for n1 (simulator, test-725870). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import type { ClusterView, Handover, Observation, PassedFloor } from '../../src/core/model.ts';
import { rememberFloor } from '../../src/core/passed-floor.ts';
import { type Case, itDecides } from './decisions.ts';
import * as given from './observations.ts';

const END = { leader: 'n1', floorLsn: 5000, timeline: 1 };
const GIVEN_BACK = {
  leader: 'n3',
  floorLsn: null,
  timeline: null,
  candidate: null,
  modRevision: 60,
};
const race = ['campaign', 'startJob'];
const { ttlMs } = given.settings();

/** n2 is at 5000. */
function after(
  floor: Partial<PassedFloor>,
  leaderlessMs = ttlMs,
  change: Partial<ClusterView> = {},
): Observation {
  const handover = { ...GIVEN_BACK, passed: { ...END, through: ['n3'], ...floor } };
  return given.contender({
    cluster: given.known(given.leaderless({ handover, ...change })),
    peers: [given.peer('n3', 5001)],
    memory: given.memory({
      lastLeader: { ...given.LAST_LEADER, name: 'n3' },
      leaderlessSince: given.NOW - leaderlessMs,
    }),
  });
}

const LACKED = { floorLsn: 5001 };
const barred = given.member('n1', { tags: { ...given.member('n1').tags, nofailover: true } });
const failover = { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 61 };

const cases: readonly (readonly [string, Observation, readonly string[], string])[] = [
  ['a member that lacks the end', after(LACKED), [], 'the former leader may come back with it'],
  ['one on an older timeline', after({ timeline: 2 }), [], 'its position says nothing (S6)'],
  ['one that holds the end', after({}, 0), race, 'nothing is lost'],
  ['more than a ttl', after(LACKED, ttlMs + 1), race, 'the former leader may be gone for good'],
  [
    'a former leader that may not lead',
    after(LACKED, 0, { members: [barred, given.member('n2')] }),
    race,
    'nobody is to be waited for',
  ],
  ['the former leader itself', after({ ...LACKED, leader: 'n2' }, 0), race, 'it is back'],
  ['a manual failover', after(LACKED, 0, { failover }), race, 'an operator takes the loss'],
];

describe('the race after a winner that could not be promoted', () => {
  itDecides(
    cases.map(
      ([what, observation, steps, because]): Case => ({
        ...{ given: what, observation, rule: 'campaign.race' },
        ...{ steps, because },
      }),
    ),
  );
});

describe('what a winner passes on', () => {
  const own = { ...END, through: ['n2'] };
  const seeing = (handover: Handover | null): PassedFloor | null =>
    rememberFloor(
      own,
      null,
      given.contender({ cluster: given.known(given.leaderless({ handover })) }),
    );
  const under = (name: string, change: Partial<Observation> = {}): PassedFloor | null => {
    const leader = { name, leaseId: '7', createRevision: 70, modRevision: 70 };
    const cluster = given.known(given.cluster({ leader }));
    return rememberFloor(own, null, given.contender({ cluster, ...change }));
  };

  it('is the end of the hand-over, if it holds that', () => {
    expect(seeing({ ...GIVEN_BACK, ...END })).toEqual(own);
    expect(seeing({ ...GIVEN_BACK, ...END, ...LACKED })).toBeNull();
    expect(seeing(null)).toBeNull();
  });

  it('or what was passed to it, once', () => {
    const passed = (...through: string[]): Handover => ({
      ...GIVEN_BACK,
      passed: { ...END, through },
    });
    expect(seeing(passed('n3'))?.through).toEqual(['n3', 'n2']);
    expect(seeing(passed('n2', 'n3'))).toBeNull();
  });

  it('is kept until it is promoted, or another leads', () => {
    expect(under('n2')).toEqual(own);
    expect(under('n2', { cluster: { known: false, why: 'no answer in time' } })).toEqual(own);
    expect(under('n2', { postgres: given.running(given.primarySql()) })).toBeNull();
    expect(under('n3')).toBeNull();
  });

  it('goes with the key', () => {
    const floorToPass = { ...END, leader: 'n3', through: ['n1'] };
    const { steps } = decide(
      given.leader({
        postgres: given.running(given.standbySql('n3')),
        memory: given.memory({ floorToPass, promotionRefused: given.NOW }),
      }),
    );
    expect(steps.at(-1)).toMatchObject({ do: 'resign', floorLsn: null, passed: floorToPass });
  });
});
