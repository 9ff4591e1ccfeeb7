/** What a check declares about each id that it reports. With `{}`, a finding counts after two rounds, and in maintenance too. */
export interface FindingKind {
  /** It never names a member. */
  readonly cluster?: true;
  /** Replaces texts that quote what only an admin may read. The status may be open to anyone. */
  readonly publicProblem?: string | ((member: string) => string);
  /** Goes with `publicProblem`. The default speaks of logins. */
  readonly publicImpact?: string;
  /**
   * As an error, it can keep a member from being elected, from serving or from rejoining. That is the default of the
   * checks `failover`, `etcd`, `timing` and `rewind`. False: it concerns one standby, which the forecast leaves out, or
   * more than one machine, or it is the operator's choice.
   */
  readonly endangersFailover?: boolean;

  /** As an error, it means that the applications' writes wait or fail. The verdict says so. */
  readonly stopsWrites?: 'wait' | 'fail';
  /** Its problem's first sentence ends with the time at which it began. */
  readonly statesSince?: true;

  /**
   * Load or a start causes it for a while, so it counts only after a minute, or with `always` after 35 s. `under-load`: if all members answer.
   * `at-a-start`: if a member is starting or being rewound.
   */
  readonly passes?: 'always' | 'under-load' | 'at-a-start';
  /** The same while the members or etcd are slow. */
  readonly passesWhileSlow?: true;
  /** Its measurement begins anew when PostgreSQL starts, so it ends only once it has been absent for 30 s. */
  readonly hasGaps?: true;
  /** Its member has confirmed and recorded it, so it counts at once. */
  readonly isConfirmed?: true;
  /** It reports one request from one member, so a timeout may only mean slowness. */
  readonly isRequest?: true;
  /** Its absence proves nothing without a primary, an answer to the login, or all its check's facts about the cluster. */
  readonly needs?: 'primary' | 'login' | 'whole-check';
  /** Only a change of the configuration clears it, and that causes a collection anyway. */
  readonly followsConfiguration?: true;

  /**
   * The planned absence that explains it: its member's PostgreSQL is stopped or catching up; its member's machine is off
   * or restarts its services; any members are away, and all others serve; or every standby that could confirm commits is away.
   */
  readonly causedBy?: 'server-away' | 'machine-away' | 'fewer-standbys' | 'no-standby';
  /** No absence explains it as an error, when it reports a disk that fills or a daemon without any etcd. */
  readonly errorIsFault?: true;
  /** It is reported on the member that sees the fault, and its subject identifies the absent one. */
  readonly subjectIs?: 'slot' | 'address';
  /** The kinds of procedure that explain it while their command runs. */
  readonly workedOnBy?: readonly string[];
  /** As a warning, it only says that this maintenance waits for the operator's next command. */
  readonly openStep?: string;
}

export type FindingKinds = Readonly<Record<string, FindingKind>>;

/** A changed setting or an updated package is the first half of a rolling restart. */
export const RESTART_PENDING = 'A restart is pending';
