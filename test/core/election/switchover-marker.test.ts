/** What a leader left when it gave its key away counts until somebody else has led. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { validHandover } from '../../../src/core/memory/last-leader.ts';
import * as given from '../observations.ts';

it('the marker of a hand-over in a backup is void once others have seen a later election (simulator, b3-3-1162)', () => {
  const handover = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 9 };
  const timelines = { claims: [[1, 'n1']] as const, modRevision: 3 };
  const cluster = given.leaderless({ handover, timelines });
  const marker = (claimed: number) => {
    const peers = [{ ...given.silent('n3'), told: { claimed } }];
    return validHandover({ seen: { memory: given.memory(), peers }, cluster });
  };
  expect(marker(1)).toBe(handover);
  expect(marker(2)).toBeNull();
});

it('who waits for the lease behind a void marker says so', () => {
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
