import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { isPrimaryStopping } from '../../../src/core/operations/switchover.ts';
import * as given from '../observations.ts';

it.each([
  ['waits for the candidate', ['n2', 'n3'], 999, []],
  ['starts if the candidate is late', ['n2', 'n3'], 1000, ['startJob']],
  ['starts at once if it will be the only standby', ['n2'], 0, ['startJob']],
])('the former primary %s', (_what, standbys, leaderlessMs, steps) => {
  const cluster = given.leaderless({
    handover: { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n2', modRevision: 9 },
    sync: { leader: 'n1', standbys, quorum: standbys.length - 1, modRevision: 6 },
  });
  const decided = decide(
    given.replica({
      name: 'n1',
      settings: given.settings({ synchronousMode: 'quorum' }),
      cluster: given.known(cluster),
      postgres: given.stopped('shut down'),
      lease: given.ownLease('n1'),
      memory: given.memory({ lastRole: 'primary', leaderlessSince: given.NOW - leaderlessMs }),
    }),
  );
  expect(decided.rule).toBe('campaign.start-standby');
  expect(decided.steps.map((step) => step.do)).toEqual(steps);
});

it('expects the end of the stream only from a leader that is stopping, or is asked to', () => {
  const failover = { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 9 };
  const clusters = [
    given.cluster({ failover }),
    given.cluster({ members: [given.member('n1', { state: 'stopping' })] }),
    given.cluster({ failover: { ...failover, scheduledAt: '2030-01-01T00:00:00Z' } }),
    given.leaderless({ failover }),
    given.cluster(),
  ];
  expect(clusters.map(isPrimaryStopping)).toEqual([true, true, false, false, false]);
});
