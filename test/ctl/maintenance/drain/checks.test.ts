import { expect, it } from 'vitest';
import type { Upgrade } from '../../../../src/core/model/upgrade.ts';
import { drainPlan, drainProblems } from '../../../../src/ctl/maintenance/drain/checks.ts';
import { hostsOf } from '../../../../src/store/etcd/voters.ts';
import { SWITCHED } from '../upgrade/records.ts';
import { factsOf, type Situation } from './facts.ts';

const STRICT = { synchronous_mode_strict: true };
const OFF = { synchronous_mode: false };
const FOLLOWS_N2 = { tags: { replicatefrom: 'n2' } };
const scheduled = (candidate: string): Situation => ({
  view: { failover: { leader: 'n1', candidate, scheduledAt: '2030-01-01T00:00Z', modRevision: 1 } },
});
const UNCHECKED = { view: { drained: [{ name: 'n3', since: null, etcd: null }] } };
const upgrading = (more: Partial<Upgrade>): Situation => ({
  view: { upgrade: { ...SWITCHED, modRevision: 1, ...more } },
});
/** n2 does not report whether it streams. */
const oldPatroni = (state: string): Situation => ({
  members: ['n1', 'n2'],
  keys: { n2: { tenure: undefined } },
  live: {
    n1: { replication: [{ application_name: 'n2', state, sync_state: 'quorum' }] },
    n2: { replication_state: undefined as never },
  },
});

it.each<[string, string, Situation]>([
  ['n9', 'no running member is named n9; the members are: n1, n2, n3', {}],
  ['n3', 'n3 is drained, but nothing can be checked', { members: ['n1', 'n2'], drained: ['n3'] }],
  ['n2', 'n2 does not answer (timed out)', { silent: ['n2'] }],
  ['n2', 'n2 runs Patroni', { keys: { n2: { tenure: undefined } } }],
  ['n2', 'the cluster is paused', { config: { pause: true } }],
  ['n2', 'a switchover with n2 is scheduled', scheduled('n2')],
  ['n2', 'the cluster has no leader', { leader: null }],
  ['n2', 'the leader is not ready: n1 does not answer', { silent: ['n1'] }],
  ['n2', 'the leader n1 is being drained', { drained: ['n1'], facts: { etcd: null } }],
  ['n1', 'no other member could lead: there is no standby', { members: ['n1'] }],
  [
    'n1',
    'no other member could lead: n2 has the nofailover tag; n3 is drained',
    { drained: ['n3'], keys: { n2: { tags: { nofailover: true } } }, facts: { etcd: null } },
  ],
  [
    'n1',
    'no other member could lead: n2 is catching up; n3 is not a synchronous standby',
    { sync: ['n2'], live: { n2: { xlog: { replayed_location: 1 } } } },
  ],
  ['n2', 'no other standby could confirm commits', { config: STRICT, members: ['n1', 'n2'] }],
  ['n1', 'no other standby could confirm commits', { config: STRICT, members: ['n1', 'n2'] }],
  ['n2', 'no other standby could confirm commits', { config: STRICT, silent: ['n3'] }],
  [
    'n2',
    'no other standby could confirm commits',
    { config: STRICT, keys: { n3: { tags: { nosync: true } } } },
  ],
  ['n2', 'does not manage synchronous_standby_names', { config: OFF, confirming: ['n2'] }],
  ['n1', 'does not manage synchronous_standby_names', { config: OFF, confirming: ['n2'] }],
  [
    'n2',
    'n3 replicates from n2 and runs Patroni',
    { keys: { n3: { ...FOLLOWS_N2, tenure: undefined } } },
  ],
  [
    'n2',
    '2 of 3: the machine of n2 runs the etcd member "e2"; the etcd member "e3" is down',
    { etcdDown: ['e3'] },
  ],
  ['n2', 'the etcd member "e3" is on the drained n3', { drained: ['n3'] }],
  ['n2', 'keeps its quorum (n3 was drained without that check)', UNCHECKED],
  [
    'n1',
    'n3 replicates from n1 and runs Patroni',
    { keys: { n3: { tags: { replicatefrom: 'n1' }, tenure: undefined } } },
  ],
  [
    'n2',
    'a major upgrade is in progress; follow it with tenurectl upgrade --to 17',
    upgrading({ phase: 'requested' }),
  ],
  ['n2', 'a major upgrade is in progress', upgrading({ ready: ['n1', 'n2'] })],
  ['n2', 'a rollback is in progress', upgrading({ phase: 'stopping', rollback: true })],
  ['n1', 'n2 is not streaming', oldPatroni('catchup')],
  [
    'n2',
    'it is unknown whether etcd keeps its quorum (denied)',
    { facts: { etcd: { known: false, why: 'denied' } } },
  ],
])('refuses to drain %s: %s', (name, problem, situation) => {
  expect(drainProblems(factsOf(name, situation))).toEqual([expect.stringContaining(problem)]);
});

it.each<[string, string, Situation]>([
  ['n1', 'in strict mode with two standbys', { config: STRICT }],
  [
    'n2',
    'in strict mode, if its follower can confirm',
    { config: STRICT, keys: { n3: FOLLOWS_N2 } },
  ],
  ['n2', 'whose own etcd member is down', { etcdDown: ['e2'] }],
  ['n4', 'without etcd, after an unchecked drain', { ...UNCHECKED, members: ['n1', 'n4'] }],
  ['n2', 'before the finish of an upgrade', upgrading({})],
  [
    'n2',
    'while the keeper waits for the finish',
    upgrading({ ready: ['n1', 'n2'], keeperWaits: true }),
  ],
  ['n1', 'whose successor runs Patroni 3.0.2', oldPatroni('streaming')],
  ['n2', 'again', { drained: ['n2'] }],
  ['n2', 'with --skip-etcd-check', { drained: ['n3'], facts: { etcd: null } }],
  ['n4', 'on a machine without etcd', { members: ['n1', 'n4'], etcdDown: ['e2', 'e3'] }],
  ['n2', 'during a scheduled switchover of others', scheduled('n3')],
  ['n2', 'that synchronous_standby_names omits', { config: OFF, confirming: ['n3'] }],
])('allows a drain of %s %s', (name, _, situation) => {
  expect(drainProblems(factsOf(name, situation))).toEqual([]);
});

it('lists the steps that apply, and warns of what the cluster is without', () => {
  const steps = (name: string, situation: Situation) =>
    drainPlan(factsOf(name, situation)).filter((line) => !line.includes('gets no new reads'));
  expect(steps('n1', { etcdLeader: 'e1' })).toEqual([
    expect.stringContaining('The leader role moves to n2, with a switchover.'),
    "etcd's leadership moves to another machine.",
  ]);
  expect(steps('n2', { keys: { n3: FOLLOWS_N2 } })).toEqual([
    'n2 stops being a synchronous standby.',
    'The leader takes over the cascading standbys: n3.',
  ]);
  expect(steps('n1', { members: ['n1', 'n2'] }).slice(1)).toEqual([
    'Warning: no standby is left for a failover.',
    'Warning: no standby is left to confirm commits, so replication becomes asynchronous.',
    'Warning: no standby is left to serve reads.',
  ]);
});

it.each([
  [['http://db1:2380'], ['http://balancer:2379'], ['db1']],
  [['https://[fd00::1]:2380'], [], ['fd00::1']],
  [['http://localhost:2380'], ['http://10.0.0.1:2379'], ['10.0.0.1']],
  [['http://localhost:2380'], ['http://0.0.0.0:2379'], ['reached']],
])('locates an etcd member that advertises %j and %j at %j', (peer, client, hosts) => {
  expect(hostsOf([peer, client], 'http://reached:2379')).toEqual(hosts);
});
