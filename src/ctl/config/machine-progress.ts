/** How far the tenure-machine of a database machine has followed `/config`. */
export interface MachineProgress {
  readonly name: string;
  /** Null: it does not answer. */
  readonly status: {
    /** Absent: an older release. */
    readonly configRevision?: number | undefined;
    readonly problems: readonly string[];
  } | null;
}
