/** The daemon's shutdown (rules F4, S1, S8). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { remember } from '../../../src/core/memory/memory.ts';
import type { JobState, Observation } from '../../../src/core/model/model.ts';
import { AS_STANDBY } from '../../../src/core/replica/identity.ts';
import { type Case, itDecides, stops, switchesOverTo } from '../decisions.ts';
import * as given from '../observations.ts';

const cases: readonly Case[] = [
  {
    given: 'a leader that is told to stop',
    observation: given.leader({ stopping: true }),
    rule: 'leave.hand-over',
    steps: [switchesOverTo(['n2', 'n3'])],
    because: 'another member can go on',
  },
  {
    given: 'a primary that others have replaced while its daemon was stopped',
    observation: given.leader({
      stopping: true,
      cluster: given.known(
        given.cluster({
          leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 30, modRevision: 30 },
        }),
      ),
      lease: given.ownLease('n1'),
    }),
    rule: 'leave.replaced',
    steps: [stops('immediate')],
    because: 'a fast stop would go on acknowledging',
  },
  {
    given: 'a replica',
    observation: given.replica({ stopping: true }),
    rule: 'leave.stop',
    steps: [stops('fast')],
    because: 'it is stopped with its daemon',
  },
];

it('F4: a synchronous leader switches over also to a standby that /sync does not name yet, if it holds the shutdown checkpoint', () => {
  const sync = { leader: 'n1', standbys: [], quorum: 0, modRevision: 4 };
  const observation = given.leader({
    stopping: true,
    settings: given.settings({ synchronousMode: 'on' }),
    cluster: given.known(given.cluster({ sync })),
  });
  const [step] = decide(observation).steps;
  expect(step).toMatchObject({ job: { kind: 'handover', candidates: ['n2', 'n3'], named: null } });
});

const asked = given.memory({ promotionAsked: { pid: 100, startTicks: 1 }, lastRole: 'replica' });
const leads = { leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 9, modRevision: 9 } };
/** n2 was elected and began its promotion the given time ago. It has 5000 bytes of WAL, and n3 has `other`. */
const promotes = (ms: number, other: number): Observation =>
  given.replica({
    stopping: true,
    job: { ...given.ended('promote', true), startedAt: given.NOW - ms, outcome: null },
    memory: asked,
    cluster: given.known(
      given.cluster({
        ...leads,
        members: [given.member('n2'), given.member('n3', { position: other })],
      }),
    ),
    lease: given.ownLease('n2', { holdsLeaderKey: true, deadline: given.NOW + 25_000 }),
  });
const promotions: readonly Case[] = [
  {
    given: 'a promotion that has just begun',
    observation: promotes(1000, 5000),
    rule: 'leave.finish-job',
    steps: [],
    because: 'it is over in a moment, and is switched over without a loss then',
  },
  {
    given: 'a promotion that has been replaying for two hours',
    observation: promotes(7_200_000, 5000),
    rule: 'leave.finish-job',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'another standby has everything, and clients wait',
  },
  {
    given: 'the same, and no other member has all its WAL',
    observation: promotes(7_200_000, 4999),
    rule: 'leave.finish-job',
    steps: ['killEverything', 'markStandby'],
    because: 'this member may come back before its lease is over',
  },
  {
    given: 'the same, when PostgreSQL has ended',
    observation: {
      ...promotes(7_200_000, 4999),
      postgres: given.stopped('in archive recovery', { standbySignal: true }),
      job: given.ended('promote', false, '', 'PostgreSQL ended while it was promoted'),
    },
    rule: 'leave.stopped',
    steps: [{ do: 'exit', code: 0 }],
    because: 'its lease is left to run out',
  },
  {
    given: 'SIGTERM right after a start, and PostgreSQL was shut down as a primary before',
    observation: given.leader({
      stopping: true,
      postgres: given.stopped('shut down', { standbySignal: true }),
      memory: given.memory({ lastRole: null }),
    }),
    rule: 'leave.stopped',
    steps: [{ do: 'exit', code: 0 }],
    because: 'this member alone may have its last writes',
  },
  {
    given:
      'SIGTERM, and PostgreSQL was promoted and shut down without having been seen as a primary',
    observation: given.leader({
      stopping: true,
      postgres: given.stopped('shut down', { standbySignal: true }),
      memory: given.memory({ lastRole: 'replica' }),
    }),
    rule: 'leave.stopped',
    steps: [{ do: 'exit', code: 0 }],
    because: 'it has taken writes while the daemon was frozen',
  },
  ...AS_STANDBY.map(
    (state): Case => ({
      given: `SIGTERM while a leader's data were started to be promoted (${state})`,
      observation: given.leader({
        stopping: true,
        postgres: given.stopped(state, { standbySignal: true }),
      }),
      rule: 'leave.stopped',
      steps: ['exit'],
      because: 'pg_control does not say any more that they were shut down as a primary',
    }),
  ),
  ...(['in production', 'shut down'] as const).map(
    (state): Case => ({
      given: `a primary whose server ended by itself (${state})`,
      observation: given.leader({ stopping: true, postgres: given.stopped(state) }),
      rule: 'leave.stopped',
      steps: state === 'shut down' ? ['markStandby', 'exit'] : ['markStandby', 'resign', 'exit'],
      because: 'the next start must not give a second primary (S8)',
    }),
  ),
];

const BLIND = given.unknown('no answer in 10000 ms');
const PAUSED = given.settings({ paused: true });
const blind: readonly Case[] = [
  {
    given: 'a primary, and etcd cannot be read',
    observation: given.leader({ stopping: true, cluster: BLIND }),
    rule: 'leave.stop',
    steps: [stops('fast')],
    because: 'nobody would hold its lease any more',
  },
  {
    given: 'a primary in pause, and etcd cannot be read',
    observation: given.leader({ stopping: true, cluster: BLIND, settings: PAUSED }),
    rule: 'leave.paused',
    steps: [{ do: 'exit', code: 0 }],
    because: 'a daemon that goes in pause leaves PostgreSQL as it is, etcd or not',
  },
  {
    given: 'a replica in pause, and etcd cannot be read',
    observation: given.replica({ stopping: true, cluster: BLIND, settings: PAUSED }),
    rule: 'leave.paused',
    steps: [{ do: 'exit', code: 0 }],
    because: 'it is left running as well',
  },
  {
    given: 'a standby in pause that may still be promoted, and etcd cannot be read',
    observation: given.replica({
      stopping: true,
      cluster: BLIND,
      settings: PAUSED,
      memory: given.memory({ promotionAsked: { pid: 100, startTicks: 1 } }),
    }),
    rule: 'leave.stop',
    steps: [stops('immediate')],
    because: 'the key would run out beside a promotion that is pending',
  },
];

/** As on a read-only file system, a job that has to write standby.signal first does not even begin. */
const refused = (kind: JobState['kind'], endedAt: number): JobState => ({
  ...given.ended(kind, false, 'fast'),
  outcome: { ok: false, why: 'cannot write standby.signal: EROFS', endedAt, notBegun: true },
});

describe('a stop that cannot begin', () => {
  /** The jobs that start within 40 s, with a ttl of 30 s, if each fails after half a second. */
  const begun = (): string[] => {
    let memory = given.memory({ lastRole: 'primary', historyWrittenFor: 1 });
    let job: JobState | null = null;
    const found: string[] = [];
    for (let now = given.NOW; now < given.NOW + 40_000; now += 500) {
      const postgres = given.running(given.primarySql());
      const lease = given.leaderLease();
      const cluster = given.known(given.cluster());
      memory = remember(memory, { now, name: 'n1', cluster, postgres, lease, job, ended: job });
      const [step] = decide(given.leader({ now, stopping: true, job, memory })).steps;
      if (step?.do !== 'startJob') throw new Error('nothing is begun');
      found.push(step.job.kind === 'stop' ? step.job.mode : step.job.kind);
      if (found.at(-1) === 'immediate') break;
      job = refused(step.job.kind, now + 400);
    }
    return found;
  };

  it('is tried for a ttl, then PostgreSQL is stopped at once', () => {
    const found = begun();
    expect(found.slice(0, 4)).toEqual(['handover', 'fast', 'handover', 'fast']);
    expect(found.at(-1)).toBe('immediate');
    expect(found.length).toBeGreaterThan(60);
  });

  it('does not prevent a switchover if it was long ago', () => {
    const ago = given.NOW - 60_000;
    const memory = given.memory({ lastRole: 'primary', stopRefusedSince: ago });
    const job = refused('stop', ago);
    expect(decide(given.leader({ stopping: true, job, memory })).rule).toBe('leave.hand-over');
  });
});

describe('a daemon that is told to stop', () => {
  itDecides([...cases, ...promotions, ...blind]);

  it('is immediate only with a primary that has no right to be one', () => {
    const modes = cases.map(({ observation }) =>
      decide(observation).steps.map((step) =>
        step.do === 'startJob' && step.job.kind === 'stop' ? step.job.mode : step.do,
      ),
    );
    expect(modes).toEqual([['startJob'], ['immediate'], ['fast']]);
  });
});
