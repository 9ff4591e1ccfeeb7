/**
 * The types of the decision core.
 *
 * Terms
 * - leader: the member named by the leader key in etcd. There is at most one.
 * - primary: a PostgreSQL that is not in recovery. Only the leader's PostgreSQL may be one.
 * - lease: an etcd lease. Each daemon has one, for its member key and, while it leads, the leader key.
 * - deadline: the monotonic time until which this member's PostgreSQL may accept writes (rule S1).
 * - proven: a lease renewal that a later linearizable read confirmed (rule S1).
 * - timeline reservation (stored as `claim`): the timeline number reserved in the transaction that acquires the leader
 *   key (rule S6).
 * - shutdown LSN (stored as `floor`): the end of the old primary's shutdown checkpoint in a switchover. A member below
 *   it may not lead while a live member has reached it (rule F4).
 * - job: a long-running operation on the local PostgreSQL. Only one runs at a time (rule S9).
 *
 * Units: durations (`…Ms`) and times (`now`, `…At`, `…Since`, `deadline`) are monotonic milliseconds. WAL positions
 * (`…Lsn`, `position`) are bytes. Names of keys and PostgreSQL settings keep their own spelling.
 */

import type { Backup } from './backup.ts';
import type { ClusterView, SyncWrite } from './cluster.ts';
import type { PeerReport } from './dcs-records.ts';
import type { DegradationCause } from './degradation.ts';
import type { HistoryEntry } from './history.ts';
import type { JobKind } from './job-kind.ts';
import type { Known } from './known.ts';
import type { Memory } from './memory.ts';
import type { ReplayLag } from './replay-obstacle.ts';
import type { LocalRequest, RequestAnswer, ScheduledRestart } from './requests.ts';
import type { RuleId } from './rules.ts';
import type { PostgresFacts, UpstreamFacts } from './server.ts';
import type { Settings, Tags } from './settings.ts';
import type { Takeover, Unreachable, UnreachableTimes } from './takeover.ts';
import type { Upstream } from './upstream.ts';

export type * from './cluster.ts';
export type * from './job-kind.ts';
export type * from './known.ts';
export type * from './requests.ts';
export type * from './server.ts';
export type * from './upstream.ts';

/** A peer's response to `GET /patroni`. */
export interface PeerFacts {
  readonly name: string;
  readonly answer: Known<{
    readonly inRecovery: boolean;
    /** Primary: location. Standby: max(received, replayed). */
    readonly position: number;
    readonly timeline: number | null;
    readonly tags: Tags;
    readonly watchdogFailed: boolean;
    /** A request to the peer's data disk has been pending for seconds. */
    readonly diskStalled?: true;
    /** How long ago the peer's latest new login began. Absent: it failed, or the peer's version does not report it. */
    readonly loginWorkedMs?: number;
    /** As in `Pace`. Absent: not measured yet, or the peer's version does not report them. */
    readonly flushMs?: number | undefined;
    readonly cpuWaitRatio?: number | undefined;
    /** The peer has or may restart a walreceiver, so it could still acknowledge commits to a former leader. */
    readonly receiving: boolean;
    /** Absent if the peer has replayed all its WAL and nothing holds replay back. */
    readonly replay?: ReplayLag | undefined;
  }>;
  /** The peer report, which does not depend on the peer's PostgreSQL. Absent for Patroni, or without a response. */
  readonly told?: PeerReport;
  /** Set if the peer sent no report in this cycle and `told` is a remembered one: when it was received. */
  readonly toldAt?: number;
}

/** How far a job has come, in the distinctions that rules need. */
export type JobStage =
  /** No progress has been reported yet. A promotion stays here until `pre_promote` has ended. */
  | 'beginning'
  /** A restart or switchover until `before_stop` has ended. PostgreSQL still serves. */
  | 'before-stop'
  | 'stopping'
  /** A switchover has released the leader key and waits for the postmaster to exit. */
  | 'key-released'
  /** pg_basebackup or pg_rewind is reading from the job's source. */
  | 'reading-source'
  | 'other';

/** Why a server is stopped, where that decides what happens next. The decision log stores these values. */
export type StopCause =
  /** The standby's WAL is to be compared with the leader's. */
  | 'diverged'
  /** The standby did not switch to the leader's timeline. */
  | 'lost its way'
  /** The cluster becomes a standby cluster. */
  | 'cluster demotion';

export interface JobState {
  readonly kind: JobKind;
  readonly startedAt: number;
  /** Null while it runs. */
  readonly outcome: {
    readonly ok: boolean;
    readonly why: string;
    readonly endedAt: number;
    /** A promotion that pre_promote did not allow; nothing was done to PostgreSQL. */
    readonly refused?: true;
    /** The job ended before it touched PostgreSQL: the guard was unavailable, or there was no rewind source. */
    readonly notBegun?: true;
    /** The fence or the guard stopped PostgreSQL during the job, so the failure is not the server's fault. */
    readonly fenced?: true;
  } | null;
  readonly stage: JobStage;
  /** Display text for the progress. Rules read `stage`. */
  readonly phase: string;
  /** How much pg_basebackup or pg_rewind has copied, while one of them runs. */
  readonly percent?: number | undefined;
  /** When the job last reported progress. A copy does so as long as data arrives. */
  readonly heardAt?: number;
  /** Display text for the purpose. Rules read `role`, `upstream`, `source` and `cause`. */
  readonly detail: string;
  /** For start and restart: the role that PostgreSQL starts in. */
  readonly role?: 'primary' | 'standby';
  /** For the start of a standby: the name of its upstream. Absent: it has none. */
  readonly upstream?: string;
  /** For a start: it is behind the client gate. */
  readonly door?: true;
  /** For clone, rewind and reinitialize: the name of the server to copy from. */
  readonly source?: string;
  /** For stop. */
  readonly cause?: StopCause;
  /** For a switchover: the mod_revision of the request in the failover key. */
  readonly request?: number;
  /** For a switchover: the degradation that it is made for. */
  readonly degradation?: DegradationCause;
  /** When the job began to stop PostgreSQL, which refuses clients from then on. */
  readonly stoppingSince?: number;
}

/** This member has agreed that `leader` continues in failsafe mode, and stays out of the leader race until `until`. */
export interface FailsafePromise {
  readonly leader: string;
  readonly until: number;
  /** Positions of the leader's slots when it asked. */
  readonly slots: Readonly<Record<string, number>>;
}

/** The state of this daemon's lease. */
export interface LeaseFacts {
  /** Null until a lease is granted. Decimal. */
  readonly leaseId: string | null;
  /** True while this daemon believes that it holds the leader key. */
  readonly holdsLeaderKey: boolean;
  /** mod_revision of the leader key as last proven; null when not held. */
  readonly leaderModRevision: number | null;
  /** PostgreSQL may accept writes only before this time (rule S1); null if leadership was never proven. */
  readonly deadline: number | null;
  /** How often leadership was proven again after the deadline had passed. That can happen between two cycles. */
  readonly revivals: number;
}

/** The last reported state of the guard, the process that kills PostgreSQL when the daemon cannot. */
export interface GuardFacts {
  /** `missing`: the guard is being replaced. `fired`: it kills any PostgreSQL process until its next command. */
  readonly state: 'off' | 'missing' | 'disarmed' | 'armed' | 'fired';
  readonly pid: number | null;
}

/** The hardware watchdog. */
export interface WatchdogFacts {
  /** `idle`: this node does not need it now; `failed`: it is needed and cannot be used. */
  readonly state: 'off' | 'idle' | 'active' | 'failed';
  /** Why a required watchdog cannot be used, which bars this member from leading; null if no failure is known. */
  readonly failure: string | null;
}

export interface Observation {
  readonly now: number;
  /** Wall-clock time in epoch ms. It is compared only with schedules (schedule.ts). */
  readonly wallNow: number;
  readonly name: string;
  readonly settings: Settings;
  readonly cluster: Known<ClusterView>;
  readonly postgres: PostgresFacts;
  readonly lease: LeaseFacts;
  /** Peers are queried only when a decision needs them, as in a leader race or a switchover. Otherwise empty. */
  readonly peers: readonly PeerFacts[];
  /** The leader's PostgreSQL, queried only when this member has to decide how to rejoin. */
  readonly upstream: Known<UpstreamFacts>;
  /** Set if `upstream` describes this server of a remote cluster instead of the leader. */
  readonly remote?: Upstream;
  /** The last leader's PostgreSQL, if it has answered as a primary although the leader key is free. */
  readonly unfencedPrimary?: Upstream;
  /** The history of the local timeline, read together with `upstream`. Absent if unknown. */
  readonly ownHistory?: readonly HistoryEntry[];
  /**
   * The remaining TTL of the lease of a leader whose key vanished without a release, or of another lease under which
   * the leader key names this member. 0 if that lease is gone.
   */
  readonly vanishedLeaseMs: Known<number>;
  /** The TTL that this lease was granted with, which may differ from the current `ttl`; 0 if unknown. */
  readonly vanishedTtlMs: number;
  /** The job in progress, or the last one that ended. */
  readonly job: JobState | null;
  /** An operator's request to this member that has not been handled yet. */
  readonly request: LocalRequest | null;
  readonly scheduledRestart: ScheduledRestart | null;
  /** This member's current failsafe promise; null if there is none. */
  readonly promise: FailsafePromise | null;
  /** A leader in failsafe mode: the LSNs that cascading members last reported, by slot name. */
  readonly cascadePositions?: Readonly<Record<string, number>> | undefined;
  /** Only with `tenure.takeover_after`. */
  readonly unreachable?: Unreachable | undefined;
  /** On the leader, by name: standbys whose daemon and PostgreSQL are both unreachable. */
  readonly unreachableStandbys?: Readonly<Record<string, UnreachableTimes>> | undefined;
  /** This primary was cut off or starved, so the daemon has stopped its processes with SIGSTOP. */
  readonly suspended?: true;
  /** During a suspension: too many synchronous standbys answer for a takeover, and know of no successor. */
  readonly reachesStandbys?: boolean | undefined;
  /** During a suspension: this primary has just told its standbys that it is starved. */
  readonly awaitsVotes?: boolean | undefined;
  /** The daemon is shutting down. */
  readonly stopping: boolean;
  /** Why a required watchdog cannot be used; null if it is usable or not required. */
  readonly watchdogFailure: string | null;
  readonly memory: Memory;
}

/** One action of a decision. Executing it involves no further choices. */
export type Step =
  | { readonly do: 'raceInitialize' }
  /** `leaving` is the system identifier to write in place of the released value. */
  | { readonly do: 'releaseInitialize'; readonly modRevision: number; readonly leaving?: string }
  | { readonly do: 'writeInitialize'; readonly systemIdentifier: string }
  /** Writes `/initialize` without holding the leader key, and only if it is absent. */
  | { readonly do: 'restoreInitialize'; readonly systemIdentifier: string }
  | { readonly do: 'finishBootstrap'; readonly systemIdentifier: string }
  | { readonly do: 'writeConfig' }
  /** Publishes the end of the shutdown checkpoint with which this cluster stopped accepting writes. */
  | { readonly do: 'writeDemotion'; readonly timeline: number; readonly lsn: number }
  /** Acquires the leader key, reserves timeline `claim` and writes `sync`. `claim` is null if no promotion follows. */
  | {
      readonly do: 'campaign';
      readonly claim: number | null;
      readonly sync?: SyncWrite;
      /** Replaces the leader key instead of requiring it to be free. */
      readonly takeover?: Takeover;
    }
  /** Disconnects from the leader, then publishes a vote for a takeover. */
  | { readonly do: 'vote'; readonly leaderRevision: number; readonly priority: number }
  | { readonly do: 'withdrawVote' }
  /** Streams from another standby, and lets replay run so that the walreceiver can start. */
  | { readonly do: 'fastForward'; readonly from: Upstream; readonly targetLsn: number }
  /** Reserves a timeline while this member already holds the leader key. */
  | { readonly do: 'claim'; readonly claim: number }
  /** Releases the newest timeline reservation, if `tenure/timeline` still has `modRevision`. */
  | { readonly do: 'unclaim'; readonly modRevision: number }
  /** Deletes a leader key that was restored from an etcd backup. */
  | { readonly do: 'dropLeaderKey'; readonly leaseId: string; readonly modRevision: number }
  /** Moves a leader key that names this member to the current lease. This is not a takeover. */
  | { readonly do: 'takeOver'; readonly leaseId: string | null; readonly modRevision: number }
  | {
      readonly do: 'resign';
      readonly floorLsn: number | null;
      readonly timeline: number | null;
      readonly candidate: string | null;
      /** Releases the key only if no other member may lead, because this member may have more WAL. */
      readonly ifAlone?: true;
    }
  | { readonly do: 'startJob'; readonly job: Job }
  | { readonly do: 'cancelJob' }
  | { readonly do: 'follow'; readonly upstream: Upstream | null }
  | { readonly do: 'clearFailover'; readonly modRevision: number }
  | { readonly do: 'writeHistory'; readonly timeline: number }
  /** Logs what became of a former primary's unconfirmed commits, and clears their key. */
  | { readonly do: 'tellUnconfirmed'; readonly fate: string }
  | {
      readonly do: 'slots';
      readonly create: readonly string[];
      readonly drop: readonly string[];
      /** Slots to drop and create again under the same name. */
      readonly renew?: readonly string[];
      readonly advance: Readonly<Record<string, number>>;
    }
  | ({ readonly do: 'writeSync' } & SyncWrite)
  /** Sets `synchronous_standby_names` and waits until every process uses it. Null restores the user's value. */
  | { readonly do: 'setSynchronousNames'; readonly names: string | null }
  /** Opens the client gate, which rejects clients after a start with `door`. */
  | { readonly do: 'openDoor' }
  /** Terminates a walsender. */
  | { readonly do: 'endSender'; readonly pid: number; readonly startedAt: string }
  /** Terminates the queries that block replay on this standby. `when` ends the log message. */
  | { readonly do: 'endConflicts'; readonly when: string }
  /** Publishes that this member is not to be a synchronous standby. */
  | { readonly do: 'withdraw' }
  | { readonly do: 'killOrphans' }
  /** SIGKILL to every process of the instance, without waiting. */
  | { readonly do: 'killEverything' }
  /** SIGCONT to every process of a suspended primary. */
  | { readonly do: 'resumeServer' }
  /** Writes `standby.signal`, if the disk allows, so that a killed server can only restart as a standby (rule S8). */
  | { readonly do: 'markStandby' }
  /** Replies to an operator's request. */
  | ({ readonly do: 'answer'; readonly request: number } & RequestAnswer)
  | { readonly do: 'dropSchedule'; readonly why: string }
  | { readonly do: 'exit'; readonly code: number; readonly message: string };

export type Job =
  | { readonly kind: 'bootstrap' }
  /** `basebackup`: use `pg_basebackup` regardless of `create_replica_methods`. */
  | {
      readonly kind: 'clone';
      readonly from: Upstream | Backup;
      readonly why: string;
      readonly basebackup?: true;
      /**
       * `keep`: the operator has not allowed the removal of the present data directory. `damaged`: it stays until the
       * new copy has passed a scan.
       */
      readonly oldData?: 'keep' | 'damaged';
    }
  | { readonly kind: 'rewind'; readonly from: Upstream; readonly why: string }
  /** `door` closes the client gate: only the daemon and standbys can connect until `openDoor` (field D39). */
  | { readonly kind: 'start'; readonly as: 'primary'; readonly door?: true }
  | {
      readonly kind: 'start';
      readonly as: 'standby';
      readonly upstream: Upstream | null;
      readonly door?: true;
    }
  /** `becomeStandby`: write standby.signal before the stop (rule S8). */
  | {
      readonly kind: 'stop';
      readonly mode: 'fast' | 'immediate';
      readonly becomeStandby: boolean;
      readonly why?: StopCause;
    }
  | { readonly kind: 'promote'; readonly claim: number }
  /** A switchover: checkpoint, fast stop, wait for a candidate to reach the shutdown LSN, release the key (rule F4). */
  | {
      readonly kind: 'handover';
      /** The key is released as soon as one of these members reaches the shutdown LSN. */
      readonly candidates: readonly string[];
      /** The requested candidate. No other member may win while it is alive. */
      readonly named: string | null;
      /** False if the daemon is shutting down: the lease is then released even if no candidate caught up in time. */
      readonly thenStandby: boolean;
      /** The mod_revision of the request in the failover key; null if there was no request. */
      readonly request: number | null;
      /** The leader gives way for this degradation. */
      readonly degradation?: DegradationCause;
    }
  /** A checkpoint while clients are still served, a fast stop, and a start in the same role. */
  | {
      readonly kind: 'restart';
      readonly as: 'primary' | 'standby';
      readonly upstream: Upstream | null;
      /** As for `start`. */
      readonly door?: true;
      readonly timeoutMs: number | null;
      /** The id of the request to reply to; null for a scheduled restart. */
      readonly request: number | null;
    }
  /** `basebackup`: as for `clone`. */
  | {
      readonly kind: 'reinitialize';
      readonly from: Upstream;
      readonly request: number;
      readonly basebackup?: true;
    };

export interface Decision {
  /** Stable id of the rule, such as `lead.restart-in-place`. */
  readonly rule: RuleId;
  /** The reason, as one sentence for operators. It is the same wherever it is shown. */
  readonly why: string;
  readonly steps: readonly Step[];
  /** The longest wait until the next HA cycle. */
  readonly wakeInMs: number;
  /** Log level, for a rule whose outcomes differ in severity; absent: see rules.ts. */
  readonly level?: 'info' | 'warning' | 'error';
  /** The missing standbys that this leader's commits wait for; published in its member key. */
  readonly awaited?: readonly string[] | undefined;
}
