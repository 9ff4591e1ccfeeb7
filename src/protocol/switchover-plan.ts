/** The dry run of a switchover: `GET /api/db/switchover/plan?candidate=NAME`. */
export interface SwitchoverPlan {
  readonly possible: boolean;
  readonly leader: string | null;
  /** The member that would be promoted. */
  readonly candidate: string | null;
  /** What would happen, or why the switchover would be refused. */
  readonly reason: string;
  /** What the switchover would cost: missing software and unlogged tables. Absent: nothing. */
  readonly warnings?: readonly string[] | undefined;
  readonly members: readonly {
    readonly name: string;
    readonly eligible: boolean;
    readonly reason: string | null;
    readonly lagBytes: number | null;
  }[];
}
