/** The schedule and retention after a clock was wrong that no other machine could outvote. */
import { expect, it } from 'vitest';
import { expiredSets } from '../../src/backup/retention.ts';
import { dueJob, statusOf } from '../../src/backup/schedule.ts';
import { finishAttempt, initialState, type State } from '../../src/backup/state.ts';
import { DAY, SCHEDULE } from './fixtures.ts';

const NOW = Date.UTC(2030, 0, 9, 12);
const LATER = NOW + 400 * DAY;
const RECENT = { label: '2F', at: NOW - 1000 };
const CURRENT: State = {
  ...initialState(0),
  newest: RECENT,
  newestFull: RECENT,
  verified: { ...RECENT, verifiedAt: NOW },
};
const failed = { id: 'job', at: LATER, ok: false, text: 'disk full' };

function finished(state: State, kind: 'full' | 'verify', mark: typeof RECENT): State {
  const attempt = { id: 'a', member: 'n2', primary: 'n1', why: '', beat: 1, phase: '', percent: 1 };
  const job = { id: 'job', kind, at: NOW, failures: [], attempt };
  return finishAttempt({ ...state, job }, 'a', mark, NOW);
}

it.each<[string, Partial<State>, string | null]>([
  ['nothing', {}, null],
  ['the full backup', { newestFull: { label: '2F', at: LATER } }, 'full'],
  ['an incremental backup', { newest: { label: '2F_3I', at: LATER } }, 'incr'],
  ['the verification', { verified: { ...RECENT, verifiedAt: LATER } }, 'verify'],
  ['a failure', { newestFull: null, results: { backup: failed } }, 'full'],
  ['the start of the backups', { since: LATER, verified: null }, 'verify'],
])('if %s is dated in the future, the job is due and overdue', (_, dated, kind) => {
  const state = { ...CURRENT, ...dated };
  const { backupOverdue, verificationOverdue } = statusOf(state, SCHEDULE, NOW);
  expect(dueJob(state, SCHEDULE, NOW)).toBe(kind);
  expect(backupOverdue || verificationOverdue).toBe(kind !== null);
});

it.each([LATER, NOW - 400 * DAY])('does not repeat a backup that the primary dates %i', (at) => {
  expect(dueJob(finished(CURRENT, 'full', { label: '3F', at }), SCHEDULE, NOW)).toBeNull();
});

it('records the verification that follows that of a misdated backup', () => {
  const state = { ...CURRENT, verified: { label: '1F', at: LATER, verifiedAt: LATER } };
  expect(finished(state, 'verify', RECENT).verified).toEqual({ ...RECENT, verifiedAt: NOW });
});

it.each<[string, number[], string]>([
  ['no wrong clock', [0, 1, 2, 3, 4, 5], '0F'],
  ['a step ahead', [0, 1, 2, 3, 400], ''],
  ['a step ahead that is undone', [0, 1, 2, 400, 4, 5], ''],
  ['a step back that is undone', [0, 1, -400, 3, 4], ''],
  ['a lasting step, once the period has passed', [0, 1, 400, 401, 402, 403, 404], '0F 1F'],
])('with retention of three days, after %s', (_, days, expired) => {
  const backups = days.map((day, index) => ({
    label: `${index}F`,
    at: day * DAY,
    isOwn: true,
    isClean: true,
  }));
  const now = backups.at(-1)?.at ?? 0;
  expect(expiredSets(backups, { limit: 3, inDays: true }, now).join(' ')).toBe(expired);
});
