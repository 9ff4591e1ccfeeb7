/** PostgreSQL is neither started nor promoted before the guard has confirmed (rules S1, S9). */
import { describe, expect, it, test } from 'vitest';
import { TimeoutError } from '../../../src/base/clock.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { Job, LeaseFacts, Observation } from '../../../src/core/model/model.ts';
import { GuardError } from '../../../src/fence/guard.ts';
import { Jobs } from '../../../src/ha/act/jobs.ts';
import { JobStarter, type JobStarterOptions } from '../../../src/ha/act/start-job.ts';
import { PromotionRefused } from '../../../src/postgres/exec/scripts.ts';
import { type Postgres, PostgresError, StillStarting } from '../../../src/postgres/postgres.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const UPSTREAM = { name: 'n2', host: 'n2', port: 5432 };

interface Scene {
  /** The outcome of a start. */
  readonly starts?: Error;
  readonly deadlineMs?: number;
  /** The deadline as limited by a watchdog. */
  readonly fenceMs?: number;
  /** etcd is unreachable during the stop, so the deadline passes. */
  readonly silentStore?: boolean;
  readonly observation?: Observation;
  readonly prePromote?: () => Promise<void>;
  /** How the promotion fails after it was requested. */
  readonly promotes?: Error;
  readonly longCheckpoint?: boolean;
  /** How long the disk takes for the record of a promotion. */
  readonly recordMs?: number;
  /** The postmaster at the time of the promotion; default: the observed one. */
  readonly server?: NonNullable<Memory['promotionAsked']>;
}
/** The postmaster of the observations. */
const SEEN = { pid: 100, startTicks: 1 };
const allow = async (): Promise<void> => undefined;

/** The calls to PostgreSQL until the job has ended, and the job's outcome. */
async function done(
  job: Job,
  ready: () => Promise<void>,
  {
    deadlineMs = 60_000,
    fenceMs,
    silentStore = false,
    observation = given.leader(),
    prePromote = allow,
    promotes,
    starts,
    server = SEEN,
    longCheckpoint = false,
    recordMs = 0,
  }: Scene = {},
): Promise<{
  /** The postmaster in the record on disk when the promotion is requested. */
  readonly asked: Memory['promotionAsked'];
  readonly calls: string[];
  readonly answers: string[];
  readonly why: string;
  readonly refused?: true | undefined;
  readonly notBegun?: true | undefined;
  /** The time that PostgreSQL was given to start. */
  readonly startMs: number | null;
}> {
  const clock = new ManualClock();
  const calls: string[] = [];
  const answers: string[] = [];
  let record: Memory['promotionAsked'] = null;
  let asked: Memory['promotionAsked'] = null;
  let leftMs = deadlineMs;
  let startMs: number | null = null;
  const note =
    <T>(call: string, result: T) =>
    async (): Promise<T> => {
      calls.push(call);
      return result;
    };
  const postgres = {
    bootstrap: note('bootstrap', { systemIdentifier: '1' }),
    clone: note('clone', undefined),
    rewind: note('rewind', undefined),
    start: async (...[, , timeoutMs]: Parameters<Postgres['start']>) => {
      calls.push('start');
      startMs = timeoutMs;
      if (starts !== undefined) throw starts;
    },
    stop: async (...[mode, { timeoutMs, becomeStandby }]: Parameters<Postgres['stop']>) => {
      const how = mode === 'fast' ? ` in ${timeoutMs / 1000} s` : '';
      calls.push(`stop${how}${becomeStandby ? '' : ', without a signal'}`);
      if (silentStore) leftMs = 0;
    },
    checkpoint: async (timeoutMs: number) => {
      calls.push('checkpoint');
      if (!longCheckpoint) return;
      clock.advance(timeoutMs);
      throw new PostgresError('checkpoint', { cause: new TimeoutError('no answer in time') });
    },
    promote: async (...[, , permission]: Parameters<Postgres['promote']>) => {
      await permission(server);
      asked = record;
      calls.push('promote');
      if (promotes !== undefined) throw promotes;
      return 2;
    },
  };
  const jobs = new Jobs(clock, () => undefined);
  const options = {
    clock,
    jobs,
    postgres,
    fence: {
      ready: async () => {
        calls.push('ready');
        await ready();
      },
      limit: (facts: LeaseFacts) =>
        fenceMs === undefined ? facts : { ...facts, deadline: clock.now() + fenceMs },
      readyToLead: async () => {
        calls.push('ready to lead');
        await ready();
      },
    },
    lease: {
      facts: () => ({ holdsLeaderKey: true, deadline: clock.now() + leftMs }),
      leadership: {},
    },
    scripts: {
      prePromote: async () => {
        calls.push('pre_promote');
        await prePromote();
      },
      beforeStop: note('before_stop', undefined),
    },
    nodeState: {
      promoting: async (
        _timeline: number,
        postmaster: Memory['promotionAsked'],
        limitMs = 5000,
      ) => {
        if (recordMs > limitMs) throw new TimeoutError('no answer');
        record = postmaster;
      },
      promotionNotRequested: note('not asked', undefined),
      forgetPromotions: async () => undefined,
    },
    requests: {
      begun: () => undefined,
      settle: (_id: number, { text }: { text: string }) => answers.push(text),
    },
    name: 'n1',
    log: () => undefined,
  };
  new JobStarter(options as unknown as JobStarterOptions).begin(job, observation);
  await jobs.idle();
  const { why = '', refused, notBegun } = jobs.state?.outcome ?? {};
  return { calls, answers, why, refused, notBegun, asked, startMs };
}

const JOBS: readonly (readonly [Job, readonly string[]])[] = [
  [{ kind: 'promote', claim: 2 }, ['pre_promote', 'ready to lead', 'promote']],
  [{ kind: 'start', as: 'primary' }, ['ready to lead', 'start']],
  [{ kind: 'start', as: 'standby', upstream: UPSTREAM }, ['ready', 'start']],
  [{ kind: 'bootstrap' }, ['ready', 'bootstrap']],
  [{ kind: 'clone', from: UPSTREAM, why: '' }, ['ready', 'clone']],
  [{ kind: 'rewind', from: UPSTREAM, why: '' }, ['ready', 'rewind']],
  [
    { kind: 'restart', as: 'primary', upstream: null, timeoutMs: null, request: null },
    ['checkpoint', 'before_stop', 'stop in 60 s', 'ready to lead', 'start'],
  ],
  [{ kind: 'reinitialize', from: UPSTREAM, request: 1 }, ['stop', 'ready', 'clone']],
];

it('S1: no primary is started just before the watchdog deadline', async () => {
  const start = done({ kind: 'start', as: 'primary' }, allow, { fenceMs: 50 });
  await expect(start).rejects.toThrow('50 ms left');
});

describe('the guard', () => {
  it.each(JOBS)('has confirmed before $kind', async (job, calls) => {
    expect((await done(job, async () => undefined)).calls).toEqual(calls);
  });

  it.each(JOBS)('that does not confirm fails $kind before anything is started', async (job) => {
    const refuse = async (): Promise<void> => {
      throw new GuardError('the guard has not confirmed');
    };
    const { calls, why, notBegun } = await done(job, refuse);
    const last = job.kind === 'promote' ? -2 : -1;
    expect(calls.at(last)).toMatch(/^ready/);
    expect(notBegun).toBe(true);
    expect(why).toContain('the guard has not confirmed');
  });
});

describe('pre_promote', () => {
  it('that says no leaves PostgreSQL as it is, and the job says who refused', async () => {
    const { calls, refused, why } = await done({ kind: 'promote', claim: 2 }, allow, {
      prePromote: async () => {
        throw new PromotionRefused('exit code 3');
      },
    });
    expect({ calls, refused, why }).toEqual({
      calls: ['pre_promote', 'not asked'],
      refused: true,
      why: 'exit code 3',
    });
  });

  it('is not what failed when PostgreSQL does', async () => {
    const fail = async (): Promise<void> => {
      throw new GuardError('no');
    };
    expect((await done({ kind: 'promote', claim: 2 }, fail)).refused).toBeUndefined();
  });
});

describe('the record of a promotion', () => {
  const failed = { promotes: new Error('not promoted after 60000 ms') };
  const refused = {
    prePromote: async () => {
      throw new PromotionRefused('exit code 3');
    },
  };
  const asked = given.leader({
    postgres: given.running(given.standbySql()),
    memory: given.memory({ promotionAsked: { pid: 100, startTicks: 1 } }),
  });

  it.each<[string, Scene, boolean]>([
    ['stands when PostgreSQL was told to: it may still come', failed, false],
    ['goes when it was not', refused, true],
    ['stands when it was told to by an earlier try', { ...refused, observation: asked }, false],
  ])('%s', async (_what, scene, gone) => {
    const { calls } = await done({ kind: 'promote', claim: 2 }, allow, scene);
    expect(calls.includes('not asked')).toBe(gone);
  });
});

it.each<[string, NonNullable<Memory['promotionAsked']>]>([
  ['that was seen', SEEN],
  ['that somebody has started while pre_promote ran', { pid: 200, startTicks: 9 }],
])('a promotion is recorded as asked of the server %s (S1)', async (_which, server) => {
  const job = { kind: 'promote', claim: 2 } as const;
  expect((await done(job, allow, { server })).asked).toEqual(server);
});

describe('a fast stop', () => {
  const stop = { kind: 'stop', mode: 'fast', becomeStandby: true } as const;
  const bounded = (synchronousMode: 'on' | 'quorum' | 'off'): Scene => ({
    observation: given.leader({
      settings: given.settings({ synchronousMode, primaryStopTimeoutMs: 7000 }),
    }),
  });

  it.each<[string, Job, Scene, readonly string[]]>([
    ['asks before_stop first', stop, {}, ['before_stop', 'stop in 60 s']],
    [
      'has primary_stop_timeout in priority mode',
      stop,
      bounded('on'),
      ['before_stop', 'stop in 7 s'],
    ],
    ['and in quorum mode', stop, bounded('quorum'), ['before_stop', 'stop in 7 s']],
    ['but not without synchronous mode', stop, bounded('off'), ['before_stop', 'stop in 60 s']],
    ['an immediate one asks nobody', { ...stop, mode: 'immediate' }, {}, ['stop']],
    [
      'nor does that of a primary without the key: it has no time',
      stop,
      { observation: given.leader({ lease: given.ownLease('n1') }) },
      ['stop in 60 s'],
    ],
  ])('%s', async (_what, job, scene, calls) => {
    expect((await done(job, allow, scene)).calls).toEqual(calls);
  });
});

it.each([
  [false, 'ready to lead'],
  [true, 'start'],
])(
  'a primary that is restarted while the store falls silent comes back in pause: %s',
  async (paused, last) => {
    const job = { kind: 'restart', as: 'primary', upstream: null, timeoutMs: null } as const;
    const observation = given.leader({ settings: given.settings({ paused }) });
    const scene = { observation, silentStore: true };
    expect((await done({ ...job, request: null }, allow, scene)).calls.at(-1)).toBe(last);
  },
);

test('a switchover to unreachable members fails before PostgreSQL is stopped (F4)', async () => {
  const members = [given.member('n1'), given.member('n2', { connUrl: 'nonsense' })];
  const observation = given.leader({ cluster: given.known(given.cluster({ members })) });
  const job = { kind: 'handover', candidates: ['n2'], named: null } as const;
  const asked = { ...job, thenStandby: false, request: null };
  const { calls, why, notBegun } = await done(asked, allow, { observation });
  const expected = { calls: [], why: 'no usable conn_url for n2', notBegun: true };
  expect({ calls, why, notBegun }).toEqual(expected);
});

describe('primary_start_timeout 0', () => {
  const settings = given.settings({ primaryStartTimeoutMs: 0 });
  const restart = { kind: 'restart', as: 'primary', upstream: null, timeoutMs: null } as const;
  const start = { kind: 'start', as: 'primary' } as const;
  const job = given.ended('handover', false, '', 'nobody caught up');
  const postgres = given.stopped('shut down');

  it.each<[string, Job, Partial<Observation>, number]>([
    ['is for crashes, not for an operator’s restart', { ...restart, request: null }, {}, 60_000],
    ['nor for a hand-over that came to nothing', start, { job, postgres }, 60_000],
    ['is kept after a crash', start, { postgres }, 1000],
  ])('%s', async (_what, work, change, expected) => {
    const observation = given.leader({ settings, ...change });
    expect((await done(work, allow, { observation })).startMs).toBe(expected);
  });
});

test('a reinitialization leaves no signal file in an empty folder, which could not be cloned into then', async () => {
  const observation = given.replica({ postgres: given.emptyDirectory() });
  const job = { kind: 'reinitialize', from: UPSTREAM, request: 1 } as const;
  const { calls } = await done(job, allow, { observation });
  expect(calls).toEqual(['stop, without a signal', 'ready', 'clone']);
});

test.each([
  ['primary', ['checkpoint'], 'nothing was stopped'],
  ['standby', ['checkpoint', 'before_stop', 'stop in 60 s', 'ready', 'start'], 'up again'],
] as const)('a checkpoint that takes long, and the restart of a %s', async (as, calls, why) => {
  const job = { kind: 'restart', as, upstream: null, timeoutMs: null, request: null } as const;
  const observation = as === 'primary' ? given.leader() : given.replica();
  const result = await done(job, allow, { longCheckpoint: true, deadlineMs: 90_000, observation });
  expect(result.calls).toEqual(calls);
  expect(result.why).toContain(why);
});

it.each([
  ['postgres is still starting', new StillStarting('late')],
  ['restart failed', new PostgresError('ended')],
])('a restart that does not come up is answered with "%s" (C-3.6)', async (text, starts) => {
  const job = { kind: 'restart', as: 'standby', upstream: null, timeoutMs: 1, request: 1 } as const;
  expect((await done(job, allow, { starts })).answers).toEqual([text]);
});

test('the restart of a stopped standby begins without a checkpoint and before_stop', async () => {
  const job = { kind: 'restart', as: 'standby', upstream: null, timeoutMs: 1, request: 1 } as const;
  const observation = given.replica({ postgres: given.stopped('shut down in recovery') });
  expect((await done(job, allow, { observation })).calls).toEqual([
    'stop in 60 s',
    'ready',
    'start',
  ]);
});

test('the timeout of a request to restart is the time that PostgreSQL has to start', async () => {
  const job = { kind: 'restart', as: 'standby', upstream: null, request: 1 } as const;
  expect((await done({ ...job, timeoutMs: 7000 }, allow)).startMs).toBe(7000);
});

it.each([
  [15_000, 'promote'],
  [60_000, 'not asked'],
])('a promotion whose record takes %i ms ends with "%s"', async (recordMs, last) => {
  const { calls } = await done({ kind: 'promote', claim: 2 }, allow, { recordMs });
  expect(calls.at(-1)).toBe(last);
});
