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
  /**
   * The options as the operator typed them. A command with the same ones continues this restore, even though a relative
   * time now means a later moment.
   */
  readonly given: string;
  /** The target as messages show it. */
  readonly text: string;
}

/** Where the restored data leave the former history, and what else decides whether a standby can be rewound to them. */
export interface Fork {
  readonly timeline: number;
  readonly lsn: number;
  readonly databaseBytes: number;
  readonly dataChecksums: boolean;
  /** The OIDs of the tablespaces, sorted. */
  readonly tablespaces: readonly string[];
  /** A prepared transaction was open at the target. */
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
  /**
   * The standbys that are rewound instead of cloned. A keeper is never one of them. A standby whose rewind fails leaves
   * the list.
   */
  readonly rewinds?: readonly string[] | undefined;
}

/** A request has no effect on the cluster until the leader commits it, which turns it into a {@link RestoreSwitch}. */
export interface RestoreRequest extends Change {
  readonly phase: (typeof RESTORE_PHASES)[number];
  readonly progress?: string | undefined;
  /** The timeline to which the copy was promoted. */
  readonly timeline?: number | undefined;
  /** When the last restored transaction ended. */
  readonly lastTransaction?: string | undefined;
  /** The subscriptions that are enabled in the copy. */
  readonly subscriptions?: readonly string[] | undefined;
  /**
   * The members that the confirmed plan has named to keep their abandoned data. The leader at the switch always keeps
   * its own.
   */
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
  /**
   * The keepers: the members that keep their abandoned data until `--finish`. A rollback returns to the first one's
   * data.
   */
  readonly keepers: readonly string[];
  /** The keepers that have no room for a clone beside their abandoned data, and so wait for `--finish`. */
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

/** Why the member has no data directory until the restore is finished. Null: the member is not waiting for that. */
export function whyWaiting(restore: RestoreRecord | undefined, name: string): string | null {
  return openSwitch(restore)?.waiting.includes(name)
    ? `${name} keeps the abandoned data, and is cloned after ${RESTORE_COMMAND} --finish`
    : null;
}

export function ifSourceIsLost({ point, source }: RestoreSwitch): string {
  const remedy = point ? `run ${RESTORE_COMMAND} --rollback` : 'see docs/recovery/back-in-time.md';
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
