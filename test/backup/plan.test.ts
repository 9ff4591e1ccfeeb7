import { expect, it } from 'vitest';
import { type PlanFacts, plan } from '../../src/backup/plan.ts';
import { dueJob, statusOf } from '../../src/backup/schedule.ts';
import { initialState, type Job, type State } from '../../src/backup/state.ts';
import { PRIMARY_COLLATIONS } from '../../src/core/model/collations.ts';
import { DAY, member, SCHEDULE } from './fixtures.ts';

function planned(job: Partial<Job>, facts: Partial<PlanFacts> = {}): State {
  return plan(
    {
      ...initialState(0),
      job: { id: 'job', kind: 'full', at: 0, failures: [], attempt: null, ...job },
    },
    {
      primary: 'n1',
      members: ['n1', 'n2', 'n3', 'n4'].map((name) => member(name)),
      synchronous: [],
      schedule: SCHEDULE,
      fromReplica: true,
      now: 0,
      silentMs: 0,
      id: 'new',
      ...facts,
    },
  );
}

const failed = (name: string, interrupted = false) => ({
  member: name,
  onPrimary: name === 'n1',
  interrupted,
  error: 'disk full',
});

it.each<[string, Partial<Job>, Partial<PlanFacts>, string]>([
  ['a healthy replica', {}, {}, 'n2'],
  ['an asynchronous replica first', {}, { synchronous: ['n2'] }, 'n3'],
  ['a synchronous replica before the primary', {}, { synchronous: ['n2', 'n3', 'n4'] }, 'n2'],
  ['the primary without from_replica', {}, { fromReplica: false }, 'n1'],
  ['a replica to verify without from_replica', { kind: 'verify' }, { fromReplica: false }, 'n2'],
  ['another replica after a failure', { failures: [failed('n2')] }, {}, 'n3'],
  ['the primary after two failures', { failures: [failed('n2'), failed('n3')] }, {}, 'n1'],
  [
    'a new primary that failed as a replica',
    { failures: ['n2', 'n3', 'n1'].map((name) => failed(name)) },
    { primary: 'n2' },
    'n2',
  ],
  [
    'another replica after an interrupted verification',
    { kind: 'verify', failures: [failed('n2', true)] },
    {},
    'n3',
  ],
])('chooses %s', (_, job, facts, expected) => {
  expect(planned(job, facts).job?.attempt?.member).toBe(expected);
});

it('lets a replica with other collation versions take a backup, but verify none', () => {
  const tenure = { version: '1', missing: [PRIMARY_COLLATIONS] };
  const members = [member('n1'), member('n2', { tenure })];
  expect(planned({}, { members }).job?.attempt?.member).toBe('n2');
  expect(planned({ kind: 'verify' }, { members }).job?.attempt?.member).toBe('n1');
});

it.each([
  ['runs Patroni', { tenure: undefined }],
  ['has the tag nobackup', { tags: { nobackup: true } }],
  ['is drained', { tags: { drained: true, nobackup: true } }],
  ['is not streaming', { replication_state: 'in archive recovery' }],
  ['has delayed its replay', { tenure: { version: '1', replay: 'delayed' } }],
  ['is on another timeline', { timeline: 1 }],
  ['has an unknown lag', { replay_lsn: undefined }],
  ['lags by 512 MB', { replay_lsn: 2 ** 29 }],
])('falls back to the primary when the replica %s', (why, fields) => {
  const { job } = planned({}, { members: [member('n1'), member('n2', fields)] });
  expect(job?.attempt).toMatchObject({ member: 'n1', why: `the primary, because n2 ${why}` });
});

it.each<[string, Partial<Job>]>([
  ['a failure on the primary', { failures: [failed('n1')] }],
  ['a failed verification', { kind: 'verify', failures: [failed('n2')] }],
  ['five interruptions', { failures: Array(5).fill(failed('n1', true)) }],
])('gives up after %s', (_, job) => {
  expect(Object.values(planned(job).results)).toMatchObject([
    { ok: false, text: expect.stringContaining('disk full') },
  ]);
});

it('takes a running job from a drained replica, but not from a drained primary', () => {
  const members = ['n1', 'n2'].map((name) => member(name, { tags: { drained: true } }));
  const running = { id: 'a', primary: 'n1', why: '', beat: 1, phase: '', percent: null };
  const jobOn = (name: string) =>
    planned({ attempt: { ...running, member: name } }, { members }).job;
  expect(jobOn('n2')).toMatchObject({
    attempt: null,
    failures: [{ member: 'n2', interrupted: true, error: 'it was drained' }],
  });
  expect(jobOn('n1')).toMatchObject({ attempt: { member: 'n1' }, failures: [] });
});

it('raises no alert for a mistyped label', () => {
  const errorAfter = (label?: string) =>
    statusOf(planned({ kind: 'verify', label, failures: [failed('n2')] }), SCHEDULE, 0)
      .verificationError;
  expect([errorAfter(), errorAfter('typo')]).toEqual(['n2: disk full', null]);
});

const SUNDAY = Date.parse('2026-03-01T01:00Z');
const at = (days: number) => ({ label: 'x', at: SUNDAY + days * DAY });
const done: State = {
  ...initialState(SUNDAY),
  newest: at(0),
  newestFull: at(0),
  verified: { ...at(0), verifiedAt: SUNDAY },
};
const unrestorable = { newestAt: SUNDAY };
const failure = { backup: { id: '', ok: false, text: '', at: at(1).at } };

it.each<[string, Partial<State>, number, string | null]>([
  ['an empty repository', initialState(SUNDAY), 0.5, 'full'],
  ['an unverified first backup', { verified: null }, 0.5, 'verify'],
  ['just before 01:00', {}, 0.999, null],
  ['Monday 01:00', {}, 1, 'incr'],
  ['after catching up on missed days', { newest: at(4.5) }, 4.6, null],
  ['the next Sunday', { newest: at(6) }, 7, 'full'],
  ["after Sunday's backup", { newest: at(7), newestFull: at(7) }, 7.1, 'verify'],
  ['backups that leave no time', { newest: at(10), newestFull: at(7) }, 11, 'verify'],
  ['right after a failure', { results: failure }, 1.001, null],
  ['a while after a failure', { results: failure }, 1.01, 'incr'],
  ['data that no backup restores', { unrestorable }, 0.01, 'full'],
  ['the same right after a failure', { unrestorable, results: failure }, 1.001, null],
  ['the same after a backup that did not help', { unrestorable, newest: at(0.1) }, 0.2, null],
  ['the same six hours later', { unrestorable, newest: at(0.1) }, 0.36, 'full'],
])('schedule: %s', (_, state, days, expected) => {
  expect(dueJob({ ...done, ...state }, SCHEDULE, at(days).at)).toBe(expected);
});

it.each<[Partial<State>, number, boolean, boolean]>([
  [{}, 1.4, false, false],
  [{}, 1.6, true, false],
  [initialState(SUNDAY), 1.6, true, false],
  [{ newest: at(11) }, 11, true, true],
])('overdue, case %#', (state, days, backupOverdue, verificationOverdue) => {
  expect(statusOf({ ...done, ...state }, SCHEDULE, at(days).at)).toMatchObject({
    backupOverdue,
    verificationOverdue,
  });
});

it.each<[string, Partial<State>, number, number, boolean | undefined]>([
  ['sound backups', {}, 0.5, DAY, undefined],
  ['backups of another history', { unrestorable }, 0, DAY, true],
  ['a first backup that is under way', initialState(SUNDAY), 0.001, DAY, undefined],
  ['one that takes long', initialState(SUNDAY), 0.1, DAY, true],
  ['one that nothing starts', initialState(SUNDAY), 0.001, 0, true],
])('says whether a usable backup is missing with %s', (_, state, days, every, expected) => {
  const schedule = { ...SCHEDULE, full: every, incremental: every };
  expect(statusOf({ ...done, ...state }, schedule, at(days).at).noUsableBackup).toBe(expected);
});

it('backs up on a primary whose data_dir has a space, and says why', () => {
  expect(planned({}, { dataDir: '/srv/my data' }).job?.attempt).toMatchObject({
    member: 'n1',
    why: expect.stringContaining('data_dir with a space'),
  });
});

it('takes no backup on a damaged member', () => {
  const tenure = { version: '1', damage: { id: 'd', places: [], incarnation: null } };
  const damaged = (name: string) => member(name, { tenure });
  const chosen = planned({}, { members: [member('n1'), damaged('n2'), member('n3')] });
  expect(chosen.job?.attempt?.member).toBe('n3');
  const refused = planned({}, { members: [damaged('n1'), damaged('n2')] });
  expect(refused.job).toBeNull();
  expect(JSON.stringify(refused)).toContain(
    'n1 has damaged data, and no replica can take the backup',
  );
  const attempt = { id: 'a', member: 'n2', primary: 'n1', why: '', beat: 1, phase: '', percent: 1 };
  const interrupted = planned({ attempt }, { members: [member('n1'), damaged('n2')] });
  expect(interrupted.job?.failures).toMatchObject([{ member: 'n2', error: 'it has damaged data' }]);
});
