/** Restart and reinitialize requests: which are started, which are refused, and with what text. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type {
  Observation,
  ReinitializeRequest,
  RestartFilter,
  RestartRequest,
  ScheduledRestart,
} from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const ANY: RestartFilter = { role: null, olderThan: null, pendingOnly: false };
const restart = (filter: Partial<RestartFilter> = {}): RestartRequest => ({
  do: 'restart',
  id: 1,
  filter: { ...ANY, ...filter },
  timeoutMs: null,
});
const reinitialize = (change: Partial<ReinitializeRequest> = {}): ReinitializeRequest => ({
  do: 'reinitialize',
  id: 2,
  force: false,
  fromLeader: false,
  ...change,
});
const plan = (change: Partial<ScheduledRestart> = {}): ScheduledRestart => ({
  filter: ANY,
  timeoutMs: null,
  at: '2026-12-01T03:00:00+00:00',
  postmasterStartTime: given.primarySql().postmasterStartTime,
  ...change,
});
const busy = (kind: 'clone' | 'start' | 'promote'): Observation['job'] => ({
  ...given.ended(kind, true, 'n1'),
  outcome: null,
});
const reachable = { upstream: given.known(given.upstream()) };
const job = (kind: string, rest: object): object => ({
  do: 'startJob',
  job: expect.objectContaining({ kind, ...rest }),
});
const answer = (text: string): object =>
  expect.objectContaining({ do: 'answer', status: 503, text });

const cases: readonly {
  given: string;
  observation: Observation;
  step: object | null;
}[] = [
  {
    given: 'a restart of the leader: it keeps its lease and comes back as a primary',
    observation: given.leader({ request: restart() }),
    step: job('restart', { as: 'primary', request: 1 }),
  },
  {
    given: 'a restart of the leader in pause',
    observation: given.leader({
      request: restart(),
      settings: given.settings({ paused: true }),
    }),
    step: job('restart', { as: 'primary' }),
  },
  {
    given: 'a restart of a replica: as a standby of the leader',
    observation: given.replica({ request: restart({ role: 'replica' }) }),
    step: job('restart', { as: 'standby', upstream: expect.objectContaining({ name: 'n1' }) }),
  },
  {
    given: 'S1: a restart of a primary whose lease is not confirmed',
    observation: given.leader({
      request: restart(),
      lease: given.leaderLease({ deadline: given.NOW + 10 }),
    }),
    step: answer('restart failed'),
  },
  {
    given: 'a role that it does not have',
    observation: given.leader({ request: restart({ role: 'replica' }) }),
    step: answer('restart conditions are not satisfied'),
  },
  {
    given: 'a version that is not older',
    observation: given.leader({ request: restart({ olderThan: 150020 }) }),
    step: answer('restart conditions are not satisfied'),
  },
  {
    given: 'an older version',
    observation: given.leader({ request: restart({ olderThan: 150021 }) }),
    step: job('restart', {}),
  },
  {
    given: 'nothing that waits for a restart',
    observation: given.leader({ request: restart({ pendingOnly: true }) }),
    step: answer('restart conditions are not satisfied'),
  },
  {
    given: 'a setting that waits for a restart',
    observation: given.leader({
      request: restart({ pendingOnly: true }),
      postgres: given.running(
        given.primarySql({
          pendingRestart: [{ name: 'max_connections', oldValue: '60', newValue: '61' }],
        }),
      ),
    }),
    step: job('restart', {}),
  },
  ...(
    [
      ['is refused while a replica waits for it too', 'max_connections', '60', '61', false],
      ['of PostgreSQL 18 too', 'max_active_replication_origins', '60', '61', false],
      ['is refused while an old Patroni waits for something', 'max_connections', '60', '61', null],
      ['is allowed if the value is lowered instead', 'max_connections', '61', '60', true],
      ['is allowed if replicas do not depend on it', 'shared_buffers', '10', '20', true],
    ] as const
  ).map(([what, name, oldValue, newValue, goes]) => ({
    given: `a raised setting of the leader ${what}`,
    observation: given.leader({
      request: restart(),
      postgres: given.running(given.primarySql({ pendingRestart: [{ name, oldValue, newValue }] })),
      cluster: given.known(
        given.cluster({
          members: [
            given.member('n1', { role: 'primary' }),
            given.member('n2', {
              pendingRestart: true,
              pendingRestartReason:
                goes === null ? null : { [name]: { old_value: oldValue, new_value: newValue } },
            }),
          ],
        }),
      ),
    }),
    step: goes
      ? job('restart', {})
      : answer(
          `restart conditions are not satisfied: ${name} is raised to 61: restart n2 first, or replay stops there`,
        ),
  })),
  {
    given: 'other work in progress',
    observation: given.replica({ request: restart(), job: busy('clone') }),
    step: answer('clone already in progress'),
  },
  {
    given: 'a start in progress',
    observation: given.replica({ request: restart(), job: busy('start') }),
    step: answer('postgres is still starting'),
  },
  {
    given: 'a stopped server',
    observation: given.replica({ request: restart(), postgres: given.stopped('shut down') }),
    step: answer('restart failed'),
  },
  {
    given: 'an etcd that cannot be read',
    observation: given.replica({ request: restart(), cluster: given.unknown('no endpoint') }),
    step: answer('restart failed'),
  },
  {
    given: 'a reinitialization',
    observation: given.replica({ request: reinitialize(), ...reachable }),
    step: job('reinitialize', { request: 2, from: expect.objectContaining({ name: 'n1' }) }),
  },
  {
    given: 'a reinitialization from the leader, which takes no backup',
    observation: given.replica({ request: reinitialize({ fromLeader: true }), ...reachable }),
    step: job('reinitialize', { request: 2, basebackup: true }),
  },
  {
    given: 'a reinitialization of the only standby that can confirm: a backup may be of yesterday',
    observation: given.replica({
      request: reinitialize(),
      ...reachable,
      settings: given.settings({ synchronousMode: 'on' }),
      cluster: given.known(
        given.cluster({
          sync: { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 9 },
          members: [
            given.member('n1', { role: 'primary' }),
            given.member('n2', { tags: { ...given.plainTags, nosync: true } }),
          ],
        }),
      ),
      memory: given.memory({ lastRole: 'replica', withdrawingSince: 1 }),
    }),
    step: job('reinitialize', { request: 2, basebackup: true }),
  },
  {
    given: 'a reinitialization of the leader',
    observation: given.leader({ request: reinitialize(), ...reachable }),
    step: answer('I am the leader, can not reinitialize'),
  },
  {
    given: 'a reinitialization without a leader',
    observation: given.contender({ request: reinitialize(), ...reachable }),
    step: answer('Cluster has no leader, can not reinitialize'),
  },
  {
    given: 'S7: a reinitialization from a leader that cannot be reached',
    observation: given.replica({
      request: reinitialize(),
      upstream: given.unknown('no route to host'),
    }),
    step: answer('the leader cannot be reached: no route to host, can not reinitialize'),
  },
  {
    given: 'S7: a reinitialization from another cluster',
    observation: given.replica({
      request: reinitialize(),
      upstream: given.known(given.upstream({ systemIdentifier: '1' })),
    }),
    step: answer("n1 has system identifier 1, not the cluster's, can not reinitialize"),
  },
  {
    given: 'a reinitialization while a clone runs',
    observation: given.replica({ request: reinitialize(), job: busy('clone'), ...reachable }),
    step: answer('clone already in progress'),
  },
  {
    given: 'a forced one: the clone is cancelled',
    observation: given.replica({ request: reinitialize({ force: true }), job: busy('clone') }),
    step: { do: 'cancelJob' },
  },
  {
    given: 'S9: a forced one never cuts a promotion',
    observation: given.replica({ request: reinitialize({ force: true }), job: busy('promote') }),
    step: null,
  },
  {
    given: 'a scheduled restart whose time has come',
    observation: given.replica({ scheduledRestart: plan() }),
    step: { do: 'dropSchedule', why: expect.any(String) },
  },
  {
    given: 'a scheduled restart of a server that has been restarted since',
    observation: given.replica({ scheduledRestart: plan({ postmasterStartTime: 'before' }) }),
    step: { do: 'dropSchedule', why: expect.stringContaining('since') },
  },
  {
    given: 'a scheduled restart whose time went by while there was nothing to restart',
    observation: given.replica({
      scheduledRestart: plan({ at: '2026-12-01T02:00:00Z' }),
      postgres: given.emptyDirectory(),
    }),
    step: { do: 'dropSchedule', why: expect.stringMatching(/ago; ./) },
  },
  {
    given: 'a scheduled restart for later',
    observation: given.replica({ scheduledRestart: plan({ at: '2026-12-01T03:00:03Z' }) }),
    step: null,
  },
];

describe('a request', () => {
  it.each(cases)('$given', ({ observation, step }) => {
    const { steps } = decide(observation);
    if (step === null) expect(steps).toEqual([]);
    else expect(steps[0]).toEqual(step);
  });

  it('whose time came waits for as long as the leader may take to name another in /sync', () => {
    const settings = given.settings({ synchronousMode: 'on' });
    const sync = { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 9 };
    const rest = (agoMs: number, withdrawingSince: number | null): string[] =>
      decide(
        given.replica({
          settings,
          cluster: given.known(given.cluster({ sync })),
          scheduledRestart: plan({ at: new Date(given.WALL_NOW - agoMs).toISOString() }),
          memory: given.memory({ lastRole: 'replica', withdrawingSince }),
        }),
      ).steps.map((step) => step.do);
    const { loopWaitMs } = settings;
    expect(rest(0, null)).toEqual(['withdraw']);
    expect(rest(1.9 * loopWaitMs, given.NOW - 1.9 * loopWaitMs)).toEqual(['withdraw']);
    expect(rest(2 * loopWaitMs, given.NOW - 2 * loopWaitMs)).toEqual(['dropSchedule', 'startJob']);
    expect(rest(2 * loopWaitMs, null)).toEqual(['dropSchedule']);
  });

  it('goes on from a dropped schedule to the restart only when it is due', () => {
    const kinds = (scheduledRestart: ScheduledRestart): string[] =>
      decide(given.replica({ scheduledRestart })).steps.map((step) => step.do);
    expect(kinds(plan())).toEqual(['dropSchedule', 'startJob']);
    expect(kinds(plan({ at: '2026-12-01T02:00:00Z' }))).toEqual(['dropSchedule']);
    expect(kinds(plan({ filter: { ...ANY, role: 'primary' } }))).toEqual(['dropSchedule']);
    expect(
      decide(given.replica({ scheduledRestart: plan({ at: '2026-12-01T03:00:03Z' }) })).wakeInMs,
    ).toBe(3000);
  });
});

describe('a restart in pause', () => {
  const asked = { request: restart(), settings: given.settings({ paused: true }) };
  const postgres = given.stopped('in archive recovery', { standbySignal: true });
  const steps = (change: Partial<Observation>) =>
    decide(given.replica({ ...asked, postgres, ...change })).steps;

  it('does not disconnect a standby from a primary whose daemon is down', () => {
    const following = given.running(given.standbySql());
    const decided = decide(given.contender({ ...asked, postgres: following }));
    expect(decided.steps).toEqual([answer('restart failed')]);
    expect(decided.why).toContain('would not reconnect');
  });

  it('starts the synchronous one at once: commits wait for it', () => {
    const sync = { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 9 };
    const settings = given.settings({ paused: true, synchronousMode: 'on' });
    expect(steps({ settings, cluster: given.known(given.cluster({ sync })) })).toEqual([
      job('restart', {}),
    ]);
  });

  it('starts a standby that is stopped', () => {
    expect(steps({})).toMatchObject([{ job: { as: 'standby', upstream: { name: 'n1' } } }]);
  });

  it.each<[string, Partial<Observation>]>([
    ['a former primary', { postgres: given.stopped('in production', { standbySignal: true }) }],
    ['the data of an interrupted rewind', { postgres: { ...postgres, interrupted: 'rewind' } }],
    ['data that has diverged', { memory: given.memory({ parted: { timeline: 1, why: '' } }) }],
    ['a server that was stopped to be compared', { job: given.ended('stop', true, 'diverged') }],
    ['a standby without a leader', { cluster: given.known(given.leaderless()) }],
    [
      'a standby of a leader without an address',
      { cluster: given.known(given.cluster({ members: [] })) },
    ],
    ['a server that the filter excludes', { request: restart({ pendingOnly: true }) }],
  ])('does not start %s', (_what, change) => {
    expect(steps(change)).toMatchObject([{ do: 'answer', status: 503 }]);
  });
});

it('an observation of 2 s does not void a schedule at loop_wait 1', () => {
  const scheduledRestart = plan({ at: new Date(given.WALL_NOW - 2100).toISOString() });
  const settings = given.settings({ loopWaitMs: 1000 });
  expect(decide(given.leader({ scheduledRestart, settings })).steps).toContainEqual(
    job('restart', {}),
  );
});

it('a reinitialization waits for a slow login to the leader', () => {
  const upstream = given.unknown('n1: login still in progress', 'login-pending');
  const decided = decide(given.replica({ request: reinitialize(), upstream }));
  expect(decided).toMatchObject({ rule: 'request.reinitialize', steps: [] });
});
