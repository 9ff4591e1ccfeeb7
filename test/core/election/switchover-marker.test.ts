/** The marker of a leader that released its key is valid until another member has led. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { leaderLoss } from '../../../src/core/election/outage.ts';
import { validHandover } from '../../../src/core/memory/last-leader.ts';
import { trackVacancy } from '../../../src/ha/failovers/vacancy.ts';
import * as given from '../observations.ts';

it('the marker of a switchover in a backup is void once others have seen a later election', () => {
  const handover = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 9 };
  const timelines = { claims: [[1, 'n1']] as const, modRevision: 3 };
  const cluster = given.leaderless({ handover, timelines });
  const marker = (claimed: number) => {
    const peers = [{ ...given.silent('n3'), told: { claimed } }];
    return validHandover({ observation: { memory: given.memory(), peers }, cluster });
  };
  expect(marker(1)).toBe(handover);
  expect(marker(2)).toBeNull();
});

it('a member that waits for the lease because the marker is outdated says so', () => {
  const handover = {
    leader: 'n1',
    floorLsn: null,
    timeline: null,
    candidate: null,
    modRevision: 9,
  };
  const timelines = { claims: [[1, 'n1']] as const, modRevision: 3 };
  const lastLeader = { name: 'n1', leaseId: '7', tenure: true, modRevision: 5 };
  const { rule, why } = decide(
    given.contender({
      cluster: given.known(given.leaderless({ handover, timelines })),
      peers: [{ ...given.silent('n3'), told: { claimed: 2 } }],
      vanishedLeaseMs: { known: false, why: 'not asked' },
      memory: given.memory({
        lastLeader,
        leaderlessSince: given.NOW - 6000,
      }),
    }),
  );
  expect(rule).toBe('campaign.vanished-lease');
  expect(why).toContain('the record that n1 released the leader key may be outdated');
});

describe('a standby that hears of the winner before etcd shows it', () => {
  const handover = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 9 };
  const cluster = given.leaderless({
    handover,
    timelines: { claims: [[1, 'n1']], modRevision: 3 },
  });
  const lastLeader = { name: 'n1', leaseId: '7', tenure: true, modRevision: 5 };
  const hearing = (winner = given.silent('n3'), leaderlessSince = given.NOW) =>
    given.contender({
      cluster: given.known(cluster),
      peers: [{ ...winner, told: { claimed: 2, holder: 'n3' } }],
      vanishedLeaseMs: given.known(3000),
      memory: given.memory({ lastLeader, leaderlessSince }),
    });
  const why = expect.stringContaining('reading etcd again');

  it('warns of nothing', () => {
    expect(decide(hearing())).toMatchObject({
      rule: 'campaign.outdated-read',
      why,
      steps: [],
    });
    expect(leaderLoss(hearing(), cluster)).toBeNull();
  });

  it('announces no delayed failover while the winner is still a standby', () => {
    expect(decide(hearing(given.peer('n3', 5000)))).toMatchObject({
      rule: 'campaign.vanished-lease',
      why,
      steps: [],
    });
  });

  it('records a switchover, unless etcd goes on lacking the election', () => {
    const events = { freed: null, wroteAt: null, wasHeld: true };
    expect(trackVacancy(null, hearing(), events)).toMatchObject({
      kind: 'switchover',
      oldWal: { isEnd: true },
    });
    expect(trackVacancy(null, hearing(undefined, given.NOW - 6000), events)?.kind).toBe('failover');
  });
});
