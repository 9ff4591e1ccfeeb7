/** A restore in place, as `tenure/restore` stores it. The daemons carry it out; no HA rule reads it. */

export type RecoveryTarget =
  | { readonly kind: 'end' }
  | { readonly kind: 'lsn'; readonly lsn: number }
  | { readonly kind: 'time'; readonly epochMs: number; readonly iso: string };

/**
 * - restoring: the source restores a copy beside its data directory.
 * - preview: the copy answers read-only queries.
 * - confirmed: the source makes the copy ready to be the primary. A rollback begins here, with the kept data.
 * - prepared: the leader is to stop its primary and commit the switch.
 * - failed: the cluster is unchanged.
 */
export const RESTORE_PHASES = ['restoring', 'preview', 'confirmed', 'prepared', 'failed'] as const;

export interface RestorePoint {
  readonly target: RecoveryTarget;
  /** The label of the only backup to consider. */
  readonly backup?: string | undefined;
  /** The operator's options. A command with the same ones continues, although a relative time has moved. */
  readonly given: string;
  /** The target, for people. */
  readonly text: string;
}

/** Where the restored data leave the former history, and what else decides whether a standby can be rewound to them. */
export interface Fork {
  readonly timeline: number;
  readonly lsn: number;
  readonly databaseBytes: number;
  readonly dataChecksums: boolean;
  /** Their oids, sorted. */
  readonly tablespaces: readonly string[];
  readonly hasPrepared: boolean;
}

interface Change {
  readonly id: string;
  /** The cluster's system identifier. */
  readonly system: string;
  /** Null: a rollback. */
  readonly point: RestorePoint | null;
  /** The member that has the new data first, and becomes the primary. */
  readonly source: string;
  /** What the source has found wrong with the new data, such as a damaged backup or an open prepared transaction. */
  readonly warnings?: readonly string[] | undefined;
  readonly fork?: Fork | undefined;
  /** The standbys that are rewound, and never a keeper. One that is cloned after all leaves the list. */
  readonly rewinds?: readonly string[] | undefined;
}

/** Has no effect on the cluster until it is committed. */
export interface RestoreRequest extends Change {
  readonly phase: (typeof RESTORE_PHASES)[number];
  readonly progress?: string | undefined;
  /** The timeline to which the copy was promoted. */
  readonly timeline?: number | undefined;
  /** When the last restored transaction ended. */
  readonly lastTransaction?: string | undefined;
  /** The subscriptions that are enabled in the copy. */
  readonly subscriptions?: readonly string[] | undefined;
  /** The keepers that the confirmed plan has named. The leader at the switch is one in any case. */
  readonly keepers?: readonly string[] | undefined;
  /** A command that connects to the preview, on the source's machine. */
  readonly psql?: string | undefined;
  /** Why the request failed, or why its confirmation was withdrawn. */
  readonly error?: string | undefined;
}

/** A committed request. It stays in etcd, for the members that were absent. */
export interface RestoreSwitch extends Change {
  /** Data on a lower timeline are abandoned. */
  readonly timeline: number;
  /** Where the source has the new data, in `<data_dir>.restore`. */
  readonly folder: string;
  /** ISO 8601. */
  readonly at: string;
  /** The members that keep their abandoned data until the finish. A rollback uses those of the first. */
  readonly keepers: readonly string[];
  /** The keepers that cannot be cloned beside those data. */
  readonly waiting: readonly string[];
  /** A primary has run on the new data. */
  readonly served: boolean;
  readonly finished: boolean;
}

export interface RestoreRecord {
  readonly request?: RestoreRequest | undefined;
  readonly last?: RestoreSwitch | undefined;
}

export interface Restore extends RestoreRecord {
  readonly modRevision: number;
}

export const RESTORE_COMMAND = 'tenurectl backup restore --in-place';

export function pendingRequest(restore: RestoreRecord | undefined): RestoreRequest | undefined {
  return restore?.request?.phase === 'failed' ? undefined : restore?.request;
}

export function openSwitch(restore: RestoreRecord | undefined): RestoreSwitch | undefined {
  return restore?.last?.finished ? undefined : restore?.last;
}

export function isConfirmed(request: RestoreRequest | undefined): boolean {
  return request?.phase === 'confirmed' || request?.phase === 'prepared';
}

/** The command that continues or follows the change. */
export function commandFor({ point }: Pick<Change, 'point'>): string {
  return point === null ? `${RESTORE_COMMAND} --rollback` : RESTORE_COMMAND;
}

/** Why the member has no data directory until the restore is finished. Null: that is not so. */
export function whyWaiting(restore: RestoreRecord | undefined, name: string): string | null {
  return openSwitch(restore)?.waiting.includes(name)
    ? `${name} keeps the abandoned data, and is cloned after ${RESTORE_COMMAND} --finish`
    : null;
}

export function ifSourceIsLost({ point, source }: RestoreSwitch): string {
  const remedy = point ? `run ${RESTORE_COMMAND} --rollback` : 'see docs/guide/restoring.md';
  return `if ${source} is lost, ${remedy}`;
}

/** One line for `tenurectl list` and the cluster status. Null: no restore is open. */
export function restoreLine(restore: RestoreRecord | undefined): string | null {
  const [request, last] = [pendingRequest(restore), openSwitch(restore)];
  if (request !== undefined) {
    const { point, phase, source } = request;
    if (point === null) return `Rollback of the restore in progress on ${source}`;
    return phase === 'preview'
      ? `${source} has a preview of ${point.text}; switch to it or cancel it with: ${RESTORE_COMMAND} [--cancel]`
      : `Restore to ${point.text} in progress on ${source}`;
  }
  if (last === undefined) return null;
  const { point, source, keepers, served } = last;
  const what = point === null ? 'Restore rolled back' : `Restored to ${point.text}`;
  if (served)
    return `${what}; the abandoned data are on ${keepers.join(', ')}; end with: ${RESTORE_COMMAND} --finish`;
  return `${what}; waiting for ${source} to start as the primary; ${ifSourceIsLost(last)}`;
}
