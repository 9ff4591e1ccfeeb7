/** A maintenance procedure of `tenurectl`, as `tenure/procedure` stores it. No HA rule reads it. */

export interface ProcedureRecord {
  /** `rolling-restart`, `drain`, `undrain` or `upgrade`. Later releases may add kinds. */
  readonly kind: string;
  /** For people, such as `Draining db2`. */
  readonly title: string;
  /** The command that continues the procedure. */
  readonly command: string;
  /** ISO 8601. */
  readonly startedAt: string;
  /** Identifies the process that runs it, or ran it last. */
  readonly runner: string;
  /** The current step, or why the procedure stopped. */
  readonly progress: string;
  /** For a procedure that takes the members in turn. */
  readonly members?: { readonly done: number; readonly total: number } | undefined;
  /** A member that gets no new reads while the procedure runs. */
  readonly withoutReads?: string | undefined;
  /** What the procedure must remember. Its format depends on `kind`. */
  readonly state: unknown;
}

export interface Procedure extends ProcedureRecord {
  readonly modRevision: number;
  /** The revision of the command's last heartbeat. Null: no command is running it. */
  readonly heartbeat: number | null;
}

/** A compare-and-swap of `tenure/procedure`. */
export interface ProcedureWrite {
  /** 0 if the key must not exist. */
  readonly modRevision: number;
  /** Null deletes the key. Absent: only the heartbeat changes. */
  readonly record?: ProcedureRecord | null | undefined;
  readonly running: boolean;
}

/** How long a procedure counts as running after its last heartbeat. */
export const HEARTBEAT_TTL_MS = 5000;

/** One line for `tenurectl list` and the cluster status. */
export function procedureLine({ title, progress, command, heartbeat }: Procedure): string {
  return heartbeat === null
    ? `${title}: not finished (last message: ${progress}); continue with: ${command}`
    : `${title}: ${progress}`;
}
