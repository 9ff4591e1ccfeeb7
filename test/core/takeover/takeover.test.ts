import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { rememberLeader } from '../../../src/core/memory/last-leader.ts';
import type { ClusterView, Step } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { takeoverObstacle } from '../../../src/core/takeover/conditions.ts';
import { itDecides } from '../decisions.ts';
import * as given from '../observations.ts';
import { all } from '../situations.ts';
import { cases, cluster, members, nofailover, settings, sync } from './cases.ts';

itDecides(cases);

const request = { leader: 'n1', candidate: null, scheduledAt: null, modRevision: 9 };
const earlier = { timeline: 1, from: 'n2' };

it.each<[string, Partial<ClusterView>, Partial<Settings>?]>([
  ['synchronous_mode is off', {}, { synchronousMode: 'off' }],
  ['the cluster is paused', {}, { paused: true }],
  ['standby cluster', {}, { standbyCluster: true }],
  ['switchover or manual failover', { failover: request }],
  ['takeover_limit is reached', { takeovers: [earlier, earlier] }],
  ['n3 runs Patroni', { members: members({ n3: { tenure: null } }) }],
  ['n1 runs a refused release', { members: given.cluster().members }],
  ['n1 is still paused', { members: members({ n1: { pause: true } }) }],
  ['n1 has no member key', { members: members().slice(1) }],
  ['no synchronous standby', { sync: { ...sync, standbys: [] } }],
  ['no synchronous standby', { sync: { ...sync, leader: 'n4' } }],
  ['1 of the 2 needed', { members: members({ n3: { state: 'stopped' } }) }],
  ['nofailover', { members: members({ n2: { tags: nofailover }, n3: { tags: nofailover } }) }],
])('names the obstacle: %s', (text, view, change = {}) => {
  expect(takeoverObstacle(cluster(view), settings(change), false)).toContain(text);
});

it('allows a takeover within the budget, and before a scheduled switchover', () => {
  const view = cluster({
    takeovers: [earlier],
    failover: { ...request, scheduledAt: '2030-01-01T00:00:00Z' },
  });
  expect(takeoverObstacle(view, settings(), false)).toBeNull();
});

it('never connects a member that has an open vote', { timeout: 180_000 }, () => {
  const connects = (step: Step): boolean =>
    step.do === 'follow' ||
    (step.do === 'startJob' && ('upstream' in step.job || 'from' in step.job));
  const offenders = new Set<string>();
  for (const seen of all()) {
    if (!seen.cluster.known || seen.cluster.value.leader === null) continue;
    const leaderRevision = seen.cluster.value.leader.modRevision;
    const votes = [
      { name: seen.name, leaderRevision, lsn: null, priority: 1, leaseId: null, modRevision: 1 },
    ];
    const { rule, steps } = decide({
      ...seen,
      cluster: given.known({ ...seen.cluster.value, votes }),
    });
    if (steps.some(connects)) offenders.add(rule);
  }
  expect([...offenders]).toEqual([]);
});

it.each([given.cluster, given.leaderless])(
  'a new daemon learns the granted ttl from the election (%#)',
  (view) => {
    const elected = { name: 'n1', leaseId: 'lease-n1', ttlMs: 60_000, modRevision: 5 };
    const cycle = { now: 0, name: 'n2', ttlMs: 5000, cluster: given.known(view({ elected })) };
    const { lastLeader } = rememberLeader(
      { lastLeader: null, leaderlessSince: null },
      cycle,
      false,
    );
    expect(lastLeader?.ttlMs).toBe(60_000);
  },
);
