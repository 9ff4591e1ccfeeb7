/** What a member publishes in its key and its status, such as `nosync` and `pause`. */
import { expect, it } from 'vitest';
import { takesWrites } from '../../src/api/facts.ts';
import { AnswerCache } from '../../src/api/http/answer-cache.ts';
import { RealClock } from '../../src/base/clock.ts';
import { Measures } from '../../src/base/measures.ts';
import { memberState } from '../../src/core/model/member-state.ts';
import type { JobState, LeaseFacts } from '../../src/core/model/model.ts';
import type { Settings } from '../../src/core/model/settings.ts';
import { Status } from '../../src/status/status.ts';
import * as given from '../core/observations.ts';

/** A single observation, because two could be some milliseconds apart. */
const clock = new RealClock();
const plain = { ...given.plainTags, syncPriority: 4, raw: { sync_priority: 4, zone: 'a' } };

function made(
  facts: LeaseFacts = given.ownLease('n2'),
  change: Partial<Settings> = {},
  job: JobState | null = null,
): Status {
  const identity = {
    scope: 's',
    name: 'n2',
    connUrl: 'postgres://h/p',
    apiUrl: 'http://h/patroni',
  };
  return new Status(identity, given.settings({ tags: plain, ...change }), {
    clock,
    lease: { facts: () => facts },
    job: () => job,
    guard: () => ({ state: 'armed', pid: 7 }),
    watchdog: () => ({ state: 'off', failure: null }),
    scheduledRestart: () => null,
    failsafe: { active: false, standing: null },
    measures: new Measures(),
  });
}

// As in Patroni, this overrides the member's tags.
it('publishes nosync while it asks, and its own tags again afterwards', () => {
  const tags = plain;
  const status = made();
  expect(status.record(true).tags).toEqual(tags);
  status.withdrawing = true;
  expect(status.record(true).tags).toMatchObject({
    nosync: true,
    syncPriority: 0,
    raw: { nosync: true, sync_priority: 0, zone: 'a' },
  });
  status.withdrawing = false;
  expect(status.record(true).tags).toEqual(tags);
});

it('publishes pause after a resume until a lease limits its writes', () => {
  const status = made();
  expect(status.record(true).pause).toBe(false);
  status.writesUnbounded = () => true;
  expect(status.record(true).pause).toBe(true);
});

it('does not report a server as running before it has been observed (S4)', () => {
  const status = made();
  const late = { kind: 'unreadable', why: 'no answer in 1500 ms', late: true } as const;
  const postmaster = { kind: 'unknown', why: late.why } as const;
  const facts = given.stopped('shut down', { dataDirectory: late, postmaster });
  status.observedPostgres(facts, 0);
  expect(status.record(true).state).toBe('starting');
  status.observedPostgres({ ...given.running(given.standbySql()), postmaster }, 1);
  expect(status.record(true).state).toBe('running');
});

it('reports a pending restart until the former server has stopped answering', () => {
  const pendingRestart = [{ name: 'max_connections', oldValue: '100', newValue: '120' }];
  const restart = {
    kind: 'restart',
    startedAt: 0,
    phase: 'stopping',
    stoppingSince: 0,
    outcome: null,
  };
  const status = made(undefined, {}, restart as JobState);
  status.observedPostgres(given.running(given.primarySql({ pendingRestart })), 0);
  expect(status.record(true)).toMatchObject({ state: 'restarting', pendingRestart: true });
  status.observedPostgres(given.stopped('shut down'), 1);
  expect(status.record(true).pendingRestart).toBe(false);
});

it('reports a promotion at once, and ignores observations that began earlier (F4)', () => {
  const status = made();
  const standby = given.running(given.standbySql());
  const began = clock.now();
  status.observedPostgres(standby, began);
  expect(takesWrites(status.snapshot())).toBe(false);
  status.promoted(7);
  expect(takesWrites(status.snapshot())).toBe(true);
  status.observedPostgres(standby, began);
  expect(takesWrites(status.snapshot())).toBe(true);
  expect(status.record(true)).toMatchObject({ role: 'primary', timeline: 7, state: 'running' });

  // A server that has exited meanwhile accepts no writes.
  status.observedPostgres(standby, clock.now());
  status.serverGone('killed');
  status.promoted(8);
  expect(takesWrites(status.snapshot())).toBe(false);
});

it('may take writes only until its deadline, even if the disk hangs', () => {
  const unknown = { kind: 'unknown', why: 'no answer in 1500 ms' } as const;
  const mayWrite = (deadline: number | null, paused = false): boolean => {
    const status = made(given.leaderLease({ deadline }), { paused });
    status.observedPostgres(given.stopped('in production', { postmaster: unknown }), clock.now());
    return status.snapshot().mayTakeWrites;
  };
  const now = clock.now();
  expect([mayWrite(now + 60_000), mayWrite(now), mayWrite(null)]).toEqual([true, false, false]);
  expect(mayWrite(null, true)).toBe(true);
});

it('keeps the identity of unchanged parts, so that a response is serialized once (F6)', () => {
  const status = made();
  const { cluster, memory } = given.leader();
  status.observedCluster(cluster, memory);
  const answers = new AnswerCache<object>();
  const answer = (): object => answers.get({ ...status.snapshot(), now: 0 }, '/', () => ({}));
  expect(answer()).toBe(answer());
});

it('tells a fenced PostgreSQL from a later crash', () => {
  const status = made();
  const primary = given.running(given.primarySql());
  status.observedPostgres(primary, clock.now());
  status.serverGone('fast stop', 'fenced');
  status.serverGone('the postmaster has exited');
  expect(status.snapshot().state).toBe('stopping');
  expect(status.record(true).state).toBe('crashed');
  status.observedPostgres(primary, clock.now() + 1);
  status.serverGone('the postmaster has exited');
  expect(status.snapshot().state).toBe('crashed');
});

it.each([
  ['handover', given.running(given.primarySql()), 'stopped'],
  ['start', given.stopped('shut down'), 'starting'],
] as const)('is not crashed just after a %s', (kind, before, state) => {
  const endedAt = clock.now();
  const job = { kind, startedAt: 0, outcome: { ok: true, why: '', endedAt } } as JobState;
  const status = made(undefined, {}, job);
  status.observedCluster(given.leader().cluster, given.memory({ lastRole: 'primary' }));
  status.observedPostgres(before, endedAt - 1);
  if (kind === 'handover') status.serverGone('the postmaster has exited');
  expect([status.snapshot().state, status.record(true).state]).toEqual([state, state]);
  status.observedPostgres(given.running(given.primarySql()), clock.now() + 1);
  status.serverGone('the postmaster has exited');
  expect(status.snapshot().state).toBe('crashed');
});

it('calls a fenced primary stopped once it has exited', () => {
  const facts = {
    postgres: given.stopped('shut down'),
    job: null,
    memory: given.memory({ lastRole: 'primary' }),
    gone: false,
    holdsLeaderKey: true,
  };
  expect([memberState({ ...facts, fenced: true }), memberState(facts)]).toEqual([
    'stopped',
    'crashed',
  ]);
});
