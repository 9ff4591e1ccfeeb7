/** What load balancers see when a primary answers late. */
import { beforeEach, expect, test } from 'vitest';
import { check } from '../../src/api/health.ts';
import { RealClock } from '../../src/base/clock.ts';
import { Measures } from '../../src/base/measures.ts';
import type { JobState, PostgresFacts } from '../../src/core/model/model.ts';
import { Status } from '../../src/status/status.ts';
import { postgres, primarySql, replicaSql, settings } from '../api/snapshots.ts';
import * as given from '../core/observations.ts';

const heard = postgres(primarySql());
const late: PostgresFacts = {
  ...heard,
  ready: 'no answer',
  silent: 'it answers nothing',
  sql: { known: false, why: 'no answer in 2300 ms' },
};

let now: number;
let deadline: number;
let job: JobState | null;
let status: Status;

beforeEach(() => {
  now = 1_000;
  deadline = 60_000;
  job = null;
  const clock = new RealClock();
  clock.now = () => now;
  const identity = {
    scope: 's',
    name: 'n1',
    connUrl: 'postgres://h/p',
    apiUrl: 'http://h/patroni',
  };
  status = new Status(identity, settings(), {
    clock,
    lease: { facts: () => ({ ...given.ownLease('n1'), holdsLeaderKey: true, deadline }) },
    job: () => job,
    guard: () => ({ state: 'armed', pid: 7 }),
    watchdog: () => ({ state: 'off', failure: null }),
    scheduledRestart: () => null,
    failsafe: { active: false, standing: null },
    measures: new Measures(),
  });
  see(heard);
});

function see(facts: PostgresFacts): void {
  now += 1_000;
  status.observedPostgres(facts, now);
}

const ask = (path = '/primary') => check(path, new URLSearchParams(), status.snapshot());

test('one late answer changes nothing for clients, and shows in everything else', () => {
  expect(ask()).toBe(200);
  see(late);
  expect([ask('/'), ask('/primary'), ask('/read-only')]).toEqual([200, 200, 200]);
  expect(ask('/health')).toBe(503);
  expect(status.snapshot().postgres?.sql.known).toBe(false);
  now += 9_999;
  see(late);
  expect(ask(), 'for no longer than 10 s').toBe(503);
  see(heard);
  expect(ask()).toBe(200);
});

const other = { kind: 'alive', pid: 100, startTicks: 2, adopted: false } as const;
const job1 = {
  kind: 'restart',
  startedAt: 0,
  stage: 'other',
  phase: '',
  ...given.asPrimary,
} as const;
test.each<[string, () => void]>([
  ['the lease has run out', () => (deadline = now)],
  ['another postmaster', () => see({ ...late, postmaster: other })],
  ['no postmaster', () => see({ ...late, postmaster: { kind: 'none' } })],
  ['it refuses connections', () => see({ ...late, ready: 'rejecting' })],
  ['its session ended', () => status.serverGone('the session ended')],
  ['work on it', () => (job = { ...job1, outcome: null })],
  ['work since', () => (job = { ...job1, outcome: { ok: false, why: '', endedAt: now } })],
])('not with %s', (_what, change) => {
  see(late);
  change();
  expect(ask()).toBe(503);
  see(late);
  expect(ask(), 'nor later').toBe(503);
});

test('one late answer right after a promotion changes nothing for clients', () => {
  const promotion = {
    kind: 'promote',
    startedAt: now,
    stage: 'other',
    phase: '',
    detail: 'to timeline 2',
  } as const;
  see(postgres(replicaSql()));
  job = { ...promotion, outcome: null };
  expect(ask()).toBe(503);
  now += 100;
  status.promoted(2);
  expect(ask()).toBe(200);
  see(late);
  expect(ask(), 'while its configuration is written').toBe(200);
  job = { ...promotion, outcome: { ok: true, why: '', endedAt: now } };
  see(late);
  expect(ask()).toBe(200);
});
