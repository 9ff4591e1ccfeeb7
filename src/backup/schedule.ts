/** What the schedule asks for, and what is overdue. Pure. */
import { type BackupSection, parseStart } from '../config/schema/backup.ts';
import type { BackupStatus } from '../protocol/backup-status.ts';
import { CANCELLED, isInFuture, KIND_NAMES, type Kind, resultKey, type State } from './state.ts';

export type Schedule = BackupSection['schedule'];

const FIRST_SUNDAY = Date.UTC(1970, 0, 4);
/** A verification is retried less often: it is expensive, and a damaged backup stays damaged. */
const RETRY_MS = { backup: 10 * 60_000, verify: 6 * 3_600_000 };
const OVERDUE_INTERVALS = 1.5;
/** After a backup that has not made the data restorable. The next may fail too, as with damaged pages. */
const USELESS_RETRY_MS = 6 * 3_600_000;
/** For this long, a cluster whose first backup is under way is not reported to lack one. */
const FIRST_BACKUP_MS = 10 * 60_000;

/** A job is due when its last success precedes the latest scheduled time, so a missed one runs once. */
export function dueJob(recorded: State, schedule: Schedule, now: number): Kind | null {
  const state = withoutFutureTimes(recorded, now);
  const hasFailed = (kind: Kind, withinMs: number): boolean => {
    const result = state.results[resultKey(kind)];
    return result?.ok === false && now - result.at < withinMs;
  };
  if (needsFullBackup(state, now) && !hasFailed('full', RETRY_MS.backup)) return 'full';
  const origin = FIRST_SUNDAY + (parseStart(schedule.start) ?? 0);
  const isDue = (kind: Kind, interval: number, last = Number.NEGATIVE_INFINITY): boolean => {
    if (interval === 0) return false;
    const pause = Math.min(interval, kind === 'verify' ? RETRY_MS.verify : RETRY_MS.backup);
    if (hasFailed(kind, pause)) return false;
    return last < origin + Math.floor((now - origin) / interval) * interval;
  };
  const backupAt = state.newest?.at;
  const verify =
    backupAt !== undefined && isDue('verify', schedule.verify, state.verified?.verifiedAt);
  // Backups that take longer than their interval must not keep a verification from ever running.
  if (verify && isOverdue(state.verified?.verifiedAt ?? state.since, schedule.verify, now)) {
    if ((state.results.verify?.at ?? 0) < backupAt) return 'verify';
  }
  if (isDue('full', schedule.full, state.newestFull?.at)) return 'full';
  if (isDue('incr', schedule.incremental, backupAt)) return 'incr';
  return verify ? 'verify' : null;
}

/**
 * A time in the future is from a clock that was wrong, and says nothing about when the job really ran. It counts as long
 * ago, so the job is overdue and runs once. Taken as it is, it would hold back the job and its alerts until that date.
 */
function withoutFutureTimes(state: State, now: number): State {
  const past = (at: number): number => (isInFuture(at, now) ? 0 : at);
  const dated = <T extends { readonly at: number }>(one: T): T => ({ ...one, at: past(one.at) });
  const { since, newest, newestFull, verified, unrestorable, results } = state;
  return {
    ...state,
    since: past(since),
    newest: newest && dated(newest),
    newestFull: newestFull && dated(newestFull),
    verified: verified && { ...verified, verifiedAt: past(verified.verifiedAt) },
    unrestorable: unrestorable && { newestAt: past(unrestorable.newestAt) },
    results: {
      backup: results.backup && dated(results.backup),
      verify: results.verify && dated(results.verify),
    },
  };
}

/** Whatever the schedule says: the present data cannot be restored without it. */
function needsFullBackup({ upgrade, unrestorable, newest }: State, now: number): boolean {
  if (upgrade?.needsBackup) return true;
  if (unrestorable === undefined) return false;
  const at = newest?.at ?? 0;
  return at <= unrestorable.newestAt || now - at >= USELESS_RETRY_MS;
}

function lacksUsableBackup(state: State, schedule: Schedule, now: number): boolean {
  if (state.unrestorable !== undefined) return true;
  // With a problem, the repository may not have been read.
  if (state.newest !== null || state.problem !== null) return false;
  const isUnderWay = state.job !== null || dueJob(state, schedule, now) !== null;
  return !isUnderWay || now - state.since > FIRST_BACKUP_MS;
}

function isOverdue(last: number, interval: number, now: number): boolean {
  return interval > 0 && now - last > OVERDUE_INTERVALS * interval;
}

export function statusOf(state: State, schedule: Schedule, now: number): BackupStatus {
  const { newest, verified, job, results } = state;
  const past = withoutFutureTimes(state, now);
  const iso = (at: number): string => new Date(at).toISOString();
  const errorOf = (result: State['results']['backup']): string | null =>
    result?.ok === false && result.text !== CANCELLED ? result.text : null;
  return {
    last: newest && { label: newest.label, at: iso(newest.at) },
    verified: verified && {
      label: verified.label,
      at: iso(verified.at),
      verifiedAt: iso(verified.verifiedAt),
    },
    backupOverdue:
      isOverdue(past.newestFull?.at ?? past.since, schedule.full, now) ||
      isOverdue(past.newest?.at ?? past.since, schedule.incremental, now),
    verificationOverdue: isOverdue(past.verified?.verifiedAt ?? past.since, schedule.verify, now),
    backupError: state.problem ?? errorOf(results.backup),
    verificationError: errorOf(results.verify),
    ...(state.retentionWarning && { retentionWarning: state.retentionWarning }),
    ...(lacksUsableBackup(past, schedule, now) && { noUsableBackup: true }),
    ...(state.recovery && { recovery: state.recovery }),
    running: job?.attempt
      ? {
          kind: KIND_NAMES[job.kind],
          member: job.attempt.member,
          phase: job.attempt.phase,
          percent: job.attempt.percent,
        }
      : null,
  };
}
