/** What a failed planned operation leaves behind, and for how long that counts (rules F4, S9). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import type { ClusterView, JobState, Observation } from '../../../src/core/model/model.ts';
import { itDecides, promotesTo, startsPrimary, stops, switchesOverTo } from '../decisions.ts';
import * as given from '../observations.ts';

const PAUSED = given.settings({ paused: true });
const primary = given.memory({ lastRole: 'primary', historyWrittenFor: 1 });
const since = { ...primary, answeredSince: true };
const failed = (change: Partial<JobState> = {}): JobState => ({
  ...given.ended('handover', false, 'to n2', 'nobody caught up'),
  ...change,
});
const mute = given.running(given.primarySql(), {
  sql: given.unknown('no answer in 2300 ms'),
  ready: 'no answer',
});
const down = given.stopped('shut down', { standbySignal: true });
const alone = given.known(given.cluster({ members: [given.member('n1')] }));

describe('a stop that failed', () => {
  const notBegun = { ok: false, why: 'cannot write standby.signal', endedAt: given.NOW - 50 };
  const restart = { kind: 'restart', ...given.asPrimary } as const;

  itDecides([
    {
      given: 'a primary that gives no answer long after a switchover that failed',
      observation: given.leader({ postgres: mute, job: failed(), memory: since }),
      rule: 'lead.wait-for-server',
      steps: [],
      because: 'it has answered since, so nothing is stopping it',
    },
    {
      given: 'a standby that gives no answer long after a restart that failed',
      observation: given.replica({
        postgres: { ...mute, standbySignal: true },
        job: failed({ kind: 'restart', ...given.asStandby(), stage: 'stopping' }),
        memory: given.memory({ lastRole: 'replica', answeredSince: true }),
      }),
      rule: 'follow.wait-for-server',
      steps: [],
      because: 'the same goes for it',
    },
    {
      given: 'no answer right after a switchover that could not even begin',
      observation: given.leader({
        postgres: mute,
        job: failed({ outcome: { ...notBegun, notBegun: true } }),
        memory: primary,
      }),
      rule: 'lead.wait-for-server',
      steps: [],
      because: 'PostgreSQL was not told to stop',
    },
    {
      given: 'a restart whose stop hangs',
      observation: given.leader({
        cluster: alone,
        postgres: mute,
        job: failed({ ...restart, stage: 'stopping' }),
        memory: primary,
      }),
      rule: 'lead.wait-for-server',
      steps: [stops('immediate')],
      because: 'nothing else would end it',
    },
    {
      given: 'a restart that takes longer than its operator had time for',
      observation: given.leader({
        cluster: alone,
        postgres: { ...mute, ready: 'rejecting' },
        job: failed({ ...restart, phase: 'waiting: the database system is starting up' }),
        memory: primary,
      }),
      rule: 'lead.wait-for-server',
      steps: [],
      because: 'it goes on starting',
    },
    {
      given: 'a crash long after a switchover that failed, and primary_start_timeout 0',
      observation: given.leader({
        settings: given.settings({ primaryStartTimeoutMs: 0 }),
        postgres: given.stopped('in production'),
        job: failed(),
        memory: { ...since, primaryDownSince: given.NOW - 10 },
      }),
      rule: 'lead.give-up',
      steps: ['killEverything', 'markStandby', 'resign'],
      because: 'this is no planned stop any more',
    },
    {
      given: 'a clean shutdown, and no start until primary_start_timeout was over',
      observation: given.leader({
        postgres: given.stopped('shut down'),
        memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 300_001 }),
      }),
      rule: 'lead.restart-in-place',
      steps: [startsPrimary],
      because: 'a standby that was away lacks the shutdown checkpoint',
    },
    {
      given: 'a clean shutdown, and primary_start_timeout 0',
      observation: given.leader({
        settings: given.settings({ primaryStartTimeoutMs: 0 }),
        postgres: given.stopped('shut down'),
        memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 10 }),
      }),
      rule: 'lead.give-up',
      steps: ['killEverything', 'markStandby', { do: 'resign', floorLsn: 4000, timeline: 1 }],
      because: 'the operator wants a failover at once',
    },
    {
      given: 'SIGTERM long after a switchover that failed before PostgreSQL was stopped',
      observation: given.leader({ stopping: true, job: failed({ request: 8 }), memory: since }),
      rule: 'leave.hand-over',
      steps: [switchesOverTo(['n2', 'n3'])],
      because: 'clients would wait for the end of the lease',
    },
    {
      given: 'SIGTERM, and its own switchover has failed',
      observation: given.leader({ stopping: true, job: failed(), memory: since }),
      rule: 'leave.stop',
      steps: [stops('fast')],
      because: 'it would fail again and again',
    },
  ]);

  it('counts until PostgreSQL has answered a probe that began after it', () => {
    const cycle = (sql: boolean, job: JobState | null, ended: JobState | null = null) => ({
      now: 1,
      name: 'n1',
      cluster: given.known(given.cluster()),
      postgres: sql ? given.running(given.primarySql()) : mute,
      lease: given.leaderLease(),
      job,
      ended,
    });
    const running = { ...failed(), outcome: null };
    const cycles = [
      cycle(true, null),
      cycle(true, running),
      cycle(false, failed(), failed()),
      cycle(true, failed()),
      cycle(false, failed()),
      cycle(false, failed(), failed()),
    ];
    let memory = newMemory(0, { promotedHere: [], leaseId: null });
    const counts = cycles.map((one) => {
      memory = remember(memory, one);
      return memory.answeredSince;
    });
    expect(counts).toEqual([false, false, false, true, true, false]);
  });
});

describe('in pause', () => {
  /** n1 has won the key with timeline 2, and is still a standby. */
  const elected = (change: Partial<Observation> = {}): Observation =>
    given.leader({
      settings: PAUSED,
      postgres: given.running(given.standbySql('n3')),
      cluster: given.known(
        given.cluster({
          timelines: {
            claims: [
              [1, 'n3'],
              [2, 'n1'],
            ],
            modRevision: given.cluster().leader?.modRevision ?? 0,
          },
        }),
      ),
      memory: given.memory({ lastRole: 'replica' }),
      ...change,
    });
  const unproven = given.leaderLease({ deadline: null });

  itDecides([
    {
      given: 'a switchover that no member caught up with',
      observation: given.leader({
        settings: PAUSED,
        postgres: down,
        job: failed(),
        memory: primary,
      }),
      rule: 'paused.finish',
      steps: [startsPrimary],
      because: 'no other member would serve before the end of the pause',
    },
    {
      given: 'the same without a confirmed lease',
      observation: given.leader({
        settings: PAUSED,
        postgres: down,
        job: failed(),
        memory: primary,
        lease: unproven,
      }),
      rule: 'paused.finish',
      steps: [],
      because: 'a primary needs one (S1)',
    },
    {
      given: 'a primary that was stopped by hand after a switchover that failed',
      observation: given.leader({ settings: PAUSED, postgres: down, job: failed(), memory: since }),
      rule: 'paused.release',
      steps: [{ do: 'resign', floorLsn: 4000, timeline: 1, candidate: 'n1' }],
      because: 'the operator stopped it on purpose',
    },
    {
      given:
        'the candidate of a switchover that has the key, and was not promoted in the same HA cycle',
      observation: elected(),
      rule: 'paused.finish',
      steps: [promotesTo(2)],
      because: 'the former leader has stopped for it, and no other member may lead',
    },
    {
      given: 'the same, and its first renewal is not confirmed yet',
      observation: elected({ lease: unproven }),
      rule: 'paused.finish',
      steps: [],
      because: 'it will be, or the key is lost',
    },
    {
      given: 'the same after three promotions that failed',
      observation: elected({
        memory: given.memory({
          lastRole: 'replica',
          failures: [30, 20, 10].map((ago) => ({
            kind: 'promote',
            at: given.NOW - ago,
            why: 'no space',
          })),
        }),
      }),
      rule: 'paused.release',
      steps: ['unclaim', 'resign'],
      because: 'an operator has to name another',
    },
  ]);
});

describe('SIGTERM while a standby is being restarted', () => {
  const job = { ...failed({ kind: 'restart', ...given.asStandby() }), outcome: null };

  itDecides([
    {
      given: 'a cluster that is not paused',
      observation: given.replica({ stopping: true, job }),
      rule: 'leave.finish-job',
      steps: ['cancelJob'],
      because: 'it is to be stopped anyway',
    },
    {
      given: 'a pause',
      observation: given.replica({ stopping: true, job, settings: PAUSED }),
      rule: 'leave.finish-job',
      steps: [],
      because: 'the next daemon would leave it stopped',
    },
  ]);
});

describe('SIGTERM at the leader while the only other member is being restarted', () => {
  const members = [
    given.member('n1', { role: 'primary' }),
    given.member('n2', { state: 'stopped' }),
  ];
  const sync = { leader: 'n1', standbys: [], quorum: 0, modRevision: 9 };
  const candidates = (change: Partial<Observation>, sync: ClusterView['sync'] = null): unknown => {
    const cluster = given.known(given.cluster({ members, sync }));
    const [step] = decide(given.leader({ stopping: true, cluster, ...change })).steps;
    return step?.do === 'startJob' && step.job.kind === 'handover' ? step.job.candidates : step?.do;
  };
  const stopped = { postgres: down, job: failed(), memory: primary };

  it('releases the key only to a member with all WAL, since another would lose the last commits (F4)', () => {
    expect(candidates({})).toEqual(['n2']);
    expect(candidates(stopped)).toBe('exit');
  });

  it('releases it in synchronous mode, where /sync excludes members that lack commits', () => {
    const settings = given.settings({ synchronousMode: 'on' });
    expect(candidates({ settings }, sync)).toEqual([]);
    expect(candidates({ ...stopped, settings }, sync)).toBe('resign');
  });

  it('releases it if there is no other member', () => {
    const cluster = alone;
    expect(candidates({ cluster })).toEqual([]);
    expect(candidates({ ...stopped, cluster })).toBe('resign');
  });
});
