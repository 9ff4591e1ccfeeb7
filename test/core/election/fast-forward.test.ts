/** Fast-forward and the order of candidates, in the race, a takeover, a switchover and the forecast. */
import { expect, it } from 'vitest';
import { rememberFastForward } from '../../../src/core/election/fast-forward.ts';
import { forecastFailover } from '../../../src/core/election/forecast.ts';
import { failoverPossible } from '../../../src/core/election/successors.ts';
import { rememberElection } from '../../../src/core/memory/election.ts';
import type { ClusterView } from '../../../src/core/model/model.ts';
import { candidatesFor } from '../../../src/core/operations/switchover.ts';
import { situation } from '../../../src/core/situation.ts';
import { wantedSlots } from '../../../src/core/slots/slots.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';
import { cases, listing, members, nofailover, paused } from './fast-forward-cases.ts';

const { peer } = given;
const quorum = given.settings({ synchronousMode: 'quorum' });

itDecides(cases);

it('remembers an attempt until the standby may follow a leader again', () => {
  const from = { name: 'n3', host: 'h', port: 1 };
  const fetching = {
    rule: 'campaign.fast-forward' as const,
    why: '',
    wakeInMs: 0,
    steps: [{ do: 'fastForward', from, targetLsn: 9 } as const],
  };
  const running = rememberFastForward(
    rememberFastForward(given.memory(), fetching, 1),
    fetching,
    2,
  );
  const ended = rememberFastForward(running, { ...fetching, steps: [] }, 3);
  expect(ended.fastForward).toEqual({ from: 'n3', targetLsn: 9, startedAt: 1, endedAt: 3 });
  const after = (view: ClusterView) =>
    rememberElection(ended, { cluster: given.known(view), name: 'n2', now: 4 });
  expect(after(given.leaderless()).fastForward).toBe(ended.fastForward);
  expect(after(given.cluster()).fastForward).toBeUndefined();
});

it.each([
  ['paused replay', peer('n2', 5000, { replay: paused }), 'replay is paused'],
  [
    'a blocking query',
    peer('n2', 5000, { replay: { bytes: 8, obstacle: 'blocked' } }),
    'a query blocks',
  ],
  ['a backlog', peer('n2', 5000, { replay: { bytes: 2e6, obstacle: null } }), '2000000 bytes more'],
])('prefers the other standby in the forecast and in a switchover: %s', (_, n2, reason) => {
  const cluster = given.cluster({ members: members(), ...listing(['n2', 'n3'], 1) });
  const peers = [n2, peer('n3', 5000)];
  const forecast = forecastFailover(cluster, quorum, [
    peer('n1', 5000, { inRecovery: false }),
    ...peers,
  ]);
  expect(forecast.contenders).toEqual(['n3']);
  expect(forecast.members[0]).toEqual({
    name: 'n2',
    eligible: true,
    reason: expect.stringContaining(reason),
  });

  const leader = {
    name: 'n1',
    from: { position: 5000, timeline: 1 },
    cluster,
    settings: quorum,
    peers,
  };
  const able = (candidate: string | null) =>
    candidatesFor(leader, { leader: 'n1', candidate, scheduledAt: null, modRevision: 9 }).able;
  expect(able(null)).toEqual(['n3']);
  expect(able('n2')).toEqual(['n2']);
});

it.each([
  [['n2', 'n3'], 1],
  [['n3'], 0],
])('foresees a failover with a nofailover voter in %j', (standbys, size) => {
  const cluster = given.cluster({
    members: members({ tags: nofailover }),
    ...listing(standbys, size),
  });
  const answers = [
    peer('n1', 6000, { inRecovery: false }),
    peer('n2', 4000),
    peer('n3', 6000, { tags: nofailover }),
  ];
  expect(forecastFailover(cluster, quorum, answers).winner).toBe('n2');
  expect(failoverPossible(cluster, 'n1', quorum)).toBe(true);
});

it.each([
  [['n2'], ['n1', 'n3']],
  [['n3'], undefined],
])('keeps WAL on a nofailover standby only while it is in /sync: %j', (standbys, created) => {
  const seen = given.replica({
    settings: given.settings({ tags: nofailover }),
    postgres: given.running(given.standbySql('n1', { slots: [] })),
  });
  expect(wantedSlots(situation(seen, given.cluster(listing(standbys))))?.create).toEqual(created);
});
