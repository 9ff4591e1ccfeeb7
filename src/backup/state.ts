/** The value of `tenure/backup` in etcd, and its transitions. Times are epoch ms. Pure. */
import * as z from 'zod';
import { recoveryStatus } from '../protocol/backup-schema.ts';
import type { RecoveryStatus } from '../protocol/backup-status.ts';

export const BACKUP_TYPES = ['full', 'diff', 'incr'] as const;
export type BackupType = (typeof BACKUP_TYPES)[number];

const kind = z.enum([...BACKUP_TYPES, 'verify']);
const backup = z.object({ label: z.string(), at: z.number() });

/** How a replica reaches the primary's files. */
const endpoint = z.object({
  host: z.string(),
  port: z.number(),
  certificate: z.string(),
  configFile: z.string(),
  dataDir: z.string(),
  postgresPort: z.number(),
});

const attempt = z.object({
  id: z.string(),
  member: z.string(),
  primary: z.string(),
  why: z.string(),
  /** Counts the member's signs of life. 0: it has not accepted the job yet. */
  beat: z.number(),
  phase: z.string(),
  percent: z.number().nullable(),
  /** The replica's certificate. It asks the primary to start the TLS server. */
  certificate: z.string().optional(),
  endpoint: endpoint.optional(),
});

const failure = z.object({
  member: z.string(),
  onPrimary: z.boolean(),
  /** The member stopped or was not heard from, which says nothing about the backup. */
  interrupted: z.boolean(),
  error: z.string(),
});

/** The latest ones of a job, for the command that requested it. The member's log has them all. */
const warnings = z.array(z.string()).optional();

/** A place where the cluster has had a stanza. */
export const stanzaRecord = z.object({
  /** A digest of the system identifier, the repository and the stanza's name. */
  id: z.string(),
  /** The stanza already held WAL, but no backup, when the cluster began to use it. */
  hadWal: z.boolean().optional(),
  /** The backups that ended in this period were made by a release that did not annotate them. */
  unannotated: z.object({ from: z.number(), to: z.number() }).optional(),
});

const job = z.object({
  id: z.string(),
  kind,
  at: z.number(),
  /** The backup to verify. Absent: the newest. */
  label: z.string().optional(),
  /** The operator allows a missing stanza to be created again. */
  newStanza: z.boolean().optional(),
  warnings,
  failures: z.array(failure),
  attempt: attempt.nullable(),
});

const result = z.object({
  id: z.string(),
  at: z.number(),
  ok: z.boolean(),
  text: z.string(),
  warnings,
});

/** `by` says what restored the backup, such as `restore in place`. */
const restore = backup.extend({ by: z.string() });

export const stateSchema = z.object({
  /** When backups were first configured, or the cluster was last upgraded. */
  since: z.number(),
  /** Why no job can start. */
  problem: z.string().nullable(),
  /** The current one is last. Absent: an earlier release wrote this state. */
  stanzas: z.array(stanzaRecord).optional(),
  /** Why the default retention leaves the repository to grow. */
  retentionWarning: z.string().nullish(),
  /** The last major upgrade or rollback. */
  upgrade: z.object({ id: z.string(), needsBackup: z.boolean() }).optional(),
  /** Present while no backup restores the present data, and a new one would. `newestAt` is of when that began. */
  unrestorable: z.object({ newestAt: z.number() }).optional(),
  newest: backup.nullable(),
  newestFull: backup.nullable(),
  verified: backup.extend({ verifiedAt: z.number() }).nullable(),
  /** The latest restores other than verifications, oldest first. */
  restores: z.array(restore).optional(),
  /** A value that this release cannot read must not invalidate the rest. */
  recovery: (recoveryStatus() as z.ZodType<RecoveryStatus>).optional().catch(undefined),
  job: job.nullable(),
  results: z.object({
    backup: result.optional(),
    verify: result.optional(),
    named: result.optional(),
  }),
});

export type State = z.infer<typeof stateSchema>;
export type Job = z.infer<typeof job>;
export type Restore = z.infer<typeof restore>;
export type Kind = Job['kind'];
export type Attempt = z.infer<typeof attempt>;
export type Endpoint = z.infer<typeof endpoint>;
export type StanzaRecord = z.infer<typeof stanzaRecord>;
export type BackupMark = z.infer<typeof backup> & {
  /** From before a `stanza-upgrade`, so that its verification says nothing about the current data. */
  readonly isEarlier?: true;
};

export const KIND_NAMES: Readonly<Record<Kind, string>> = {
  full: 'full backup',
  diff: 'differential backup',
  incr: 'incremental backup',
  verify: 'verification',
};

/** Every HA cycle reads the key, so its texts stay short. */
const TEXT_LENGTH = 600;
export const shortened = (text: string): string => text.slice(0, TEXT_LENGTH);

/** The verification of a named backup says nothing about the newest one, so it raises no alert. */
export function resultKey(of: Kind, label?: string): keyof State['results'] {
  if (of !== 'verify') return 'backup';
  return label === undefined ? 'verify' : 'named';
}

/** Clocks that differ by less than this do the schedule no harm. */
const CLOCK_SLACK_MS = 60_000;

export const isInFuture = (at: number, now: number): boolean => at > now + CLOCK_SLACK_MS;

export const CANCELLED = 'cancelled by an operator';

export function initialState(since: number): State {
  return {
    since,
    problem: null,
    stanzas: [],
    newest: null,
    newestFull: null,
    verified: null,
    job: null,
    results: {},
  };
}

/**
 * Asks for a full backup, once for each upgrade. The results and failures of the former database system are
 * forgotten, so that they do not delay it.
 */
export function afterUpgrade(state: State, id: string | undefined, since: number): State {
  if (id === undefined || id === state.upgrade?.id) return state;
  const { job } = state;
  // There is no newest backup to verify yet.
  const isKept = job !== null && resultKey(job.kind, job.label) !== 'verify';
  return {
    ...state,
    since,
    upgrade: { id, needsBackup: true },
    results: {},
    job: isKept ? { ...job, attempt: null, failures: [] } : null,
  };
}

/** Changes nothing while there is a job. */
export function submit(
  state: State,
  request: Pick<Job, 'id' | 'kind' | 'at' | 'label' | 'newStanza'>,
): State {
  return state.job ? state : { ...state, job: { ...request, failures: [], attempt: null } };
}

export function endJob(state: State, at: number, ok: boolean, text: string): State {
  if (state.job === null) return state;
  const { id, warnings: said } = state.job;
  const ended = { id, at, ok, text: shortened(text), ...(said && { warnings: said }) };
  return {
    ...state,
    job: null,
    results: { ...state.results, [resultKey(state.job.kind, state.job.label)]: ended },
  };
}

export const TURNED_OFF =
  'backups were turned off on the primary; set tenure.backup with tenurectl edit-config';

export function turnedOff(state: State, at: number): State {
  return { ...endJob(state, at, false, TURNED_OFF), problem: TURNED_OFF };
}

/** Like the transitions below, this changes nothing once the attempt has been replaced. */
export function changeAttempt(state: State, id: string, change: Partial<Attempt>): State {
  if (state.job?.attempt?.id !== id) return state;
  return { ...state, job: { ...state.job, attempt: { ...state.job.attempt, ...change } } };
}

export const MAX_WARNINGS = 5;

export function addWarnings(state: State, id: string, texts: readonly string[]): State {
  if (state.job?.attempt?.id !== id || texts.length === 0) return state;
  const all = new Set([...(state.job.warnings ?? []), ...texts.map(shortened)]);
  return { ...state, job: { ...state.job, warnings: [...all].slice(-MAX_WARNINGS) } };
}

export function failAttempt(state: State, id: string, error: string, interrupted: boolean): State {
  if (state.job?.attempt?.id !== id) return state;
  const { member, primary } = state.job.attempt;
  const failed = { member, onPrimary: member === primary, interrupted, error: shortened(error) };
  return {
    ...state,
    job: { ...state.job, attempt: null, failures: [...state.job.failures, failed] },
  };
}

export function finishAttempt(state: State, id: string, mark: BackupMark, now: number): State {
  if (state.job?.attempt?.id !== id) return state;
  const { member, why } = state.job.attempt;
  // With a slow clock on this member the job would be due again at once.
  const at = Math.max(now, state.job.at);
  const verb = state.job.kind === 'verify' ? 'verified' : 'created';
  const ended = endJob(state, at, true, `Backup ${mark.label} ${verb} on ${member} (${why})`);
  if (state.job.kind !== 'verify') {
    // pgBackRest dates a backup by the primary's clock. If that is wrong, the next backup would be due at once.
    const isMisdated = isInFuture(mark.at, at) || isInFuture(state.job.at, mark.at);
    const newest = isMisdated ? { ...mark, at } : mark;
    // The label decides, because pgBackRest makes a full backup when there is none to build on.
    if (!mark.label.endsWith('F')) return { ...ended, newest };
    const upgrade = state.upgrade && { ...state.upgrade, needsBackup: false };
    return { ...ended, newest, newestFull: newest, ...(upgrade && { upgrade }) };
  }
  // Labels are always in order, and the times only if no clock was wrong.
  const { verified } = state;
  const isOlder =
    mark.isEarlier || (verified !== null && mark.at < verified.at && mark.label < verified.label);
  return isOlder ? ended : { ...ended, verified: { ...mark, verifiedAt: at } };
}
