/**
 * The vocabulary of the decision core.
 *
 * Terminology
 * - leader: the member named by the leader key in the store. There is at most one.
 * - primary: a PostgreSQL that is not in recovery. Only the leader's PostgreSQL may be one.
 * - lease: the store's promise, for a time, that keys bound to it stay. One lease per agent backs
 *   its member key and, while it leads, the leader key.
 * - deadline: the monotonic instant before which this agent's PostgreSQL may take writes (rule S1).
 * - proven: a renewal that a later linearizable read confirmed (rule S1).
 * - claim: the timeline number reserved in the transaction that takes the leader key (rule S6).
 * - floor: the end of the shutdown checkpoint of a planned hand-over; nobody below it may lead
 *   while a living member has it (rule F4).
 * - job: the one piece of long work in progress on the local PostgreSQL (rule S9).
 *
 * Units: every time is monotonic milliseconds and ends in `Ms` or is called `now`, `…At` or
 * `deadline`; every WAL position (`…Lsn`, `position`) is a number of bytes; names of keys and of
 * PostgreSQL settings keep their own spelling.
 */

import type { Backup } from './backup.ts';
import type { ClusterView, SyncWrite } from './cluster.ts';
import type { PeerWord } from './dcs-records.ts';
import type { HistoryEntry } from './history.ts';
import type { JobKind } from './job-kind.ts';
import type { Known } from './known.ts';
import type { Memory } from './memory.ts';
import type { ReplayLag } from './replay-obstacle.ts';
import type { LocalRequest, RequestAnswer, ScheduledRestart } from './requests.ts';
import type { RuleId } from './rules.ts';
import type { PostgresFacts, UpstreamFacts } from './server.ts';
import type { Settings, Tags } from './settings.ts';
import type { Silent, Takeover, Unreachable } from './takeover.ts';
import type { Upstream } from './upstream.ts';

export type * from './cluster.ts';
export type * from './job-kind.ts';
export type * from './known.ts';
export type * from './requests.ts';
export type * from './server.ts';
export type * from './upstream.ts';

/** A peer's own answer on `GET /patroni` (contract 3.3). */
export interface PeerFacts {
  readonly name: string;
  readonly answer: Known<{
    readonly inRecovery: boolean;
    /** Primary: location. Standby: max(received, replayed). */
    readonly position: number;
    readonly timeline: number | null;
    readonly tags: Tags;
    readonly watchdogFailed: boolean;
    /** It has, or may get back, a walreceiver: it could still acknowledge to a former leader. */
    readonly receiving: boolean;
    /** Absent: it has replayed all its WAL, and nothing holds replay back. */
    readonly replay?: ReplayLag | undefined;
  }>;
  /** What it has seen in the store, whatever its PostgreSQL says; not there: no answer, or a Patroni's. */
  readonly told?: PeerWord;
  /** It gives no such answer now: this is its word of then, monotonic ms. */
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
    /** It ended before anything was done to PostgreSQL: there was no guard to rely on, or nobody to rewind to. */
    readonly notBegun?: true;
    /** The fence or the guard ended PostgreSQL meanwhile: that it failed says nothing of the server. */
    readonly fenced?: true;
  } | null;
  readonly stage: JobStage;
  /** Display text for the progress. Rules read `stage`. */
  readonly phase: string;
  /** How much pg_basebackup or pg_rewind has copied, while one of them runs. */
  readonly percent?: number | undefined;
  /** When it last said how far it is: a copy does so as long as data comes. */
  readonly heardAt?: number;
  /** Display text for the purpose. Rules read `role`, `upstream`, `source` and `cause`. */
  readonly detail: string;
  /** For start and restart: the role that PostgreSQL starts in. */
  readonly role?: 'primary' | 'standby';
  /** For the start of a standby: the name of its upstream. Absent: it has none. */
  readonly upstream?: string;
  /** For clone, rewind and reinitialize: the name of the server to copy from. */
  readonly source?: string;
  /** For stop. */
  readonly cause?: StopCause;
  /** For handover: mod_revision of the request in the failover key that asked for it. */
  readonly request?: number;
  /** Since when PostgreSQL is being stopped by it, and refuses clients. */
  readonly stoppingSince?: number;
}

/** No race before `until`: a leader may go on for so long without the store (contract 5.4). */
export interface FailsafePromise {
  readonly leader: string;
  readonly until: number;
  /** Positions of the leader's slots when it asked. */
  readonly slots: Readonly<Record<string, number>>;
}

/** The lease as its keeper sees it. */
export interface LeaseFacts {
  /** Null until a lease is granted. Decimal. */
  readonly leaseId: string | null;
  /** True while this agent believes that the leader key is its own. */
  readonly holdsLeaderKey: boolean;
  /** mod_revision of the leader key as last proven; null when not held. */
  readonly leaderModRevision: number | null;
  /** Rule S1: writes only before this; null when leadership was never proven. */
  readonly deadline: number | null;
  /** How often a key was proven again after its deadline had passed, which no look need have seen. */
  readonly revivals: number;
}

/** The process that kills PostgreSQL when this agent cannot, as it last said itself. */
export interface GuardFacts {
  /** `missing`: it is being replaced; `fired`: it kills what appears until it is told otherwise. */
  readonly state: 'off' | 'missing' | 'disarmed' | 'armed' | 'fired';
  readonly pid: number | null;
}

/** The hardware watchdog. */
export interface WatchdogFacts {
  /** `idle`: this node does not need it now; `failed`: it is needed and cannot be used. */
  readonly state: 'off' | 'idle' | 'active' | 'failed';
  /** It is required and cannot be used, and why: this member must not lead. Null: nothing is known against it. */
  readonly failure: string | null;
}

export interface Observation {
  readonly now: number;
  /** Epoch ms by the machine's clock: only what people scheduled is held against it (schedule.ts). */
  readonly wallNow: number;
  readonly name: string;
  readonly settings: Settings;
  readonly cluster: Known<ClusterView>;
  readonly postgres: PostgresFacts;
  readonly lease: LeaseFacts;
  /** Asked only when the leader key is free or a hand-over is pending; else []. */
  readonly peers: readonly PeerFacts[];
  /** The leader's server, asked only when this node has to decide how to rejoin. */
  readonly upstream: Known<UpstreamFacts>;
  /** Present when `upstream` is the answer of this server of a remote cluster instead. */
  readonly remote?: Upstream;
  /** Where the timeline of this node's own data comes from, by its own history file; asked with `upstream`. Absent: not known. */
  readonly ownHistory?: readonly HistoryEntry[];
  /** Remaining life of the lease of the leader that vanished without a hand-over, or of one that is not ours
   * while the leader key carries our name; ms, 0 = gone. */
  readonly vanishedLeaseMs: Known<number>;
  /** What that lease was granted, ms: `ttl` may have been another one; 0: not known. */
  readonly vanishedTtlMs: number;
  /** The job in progress, or the last one that ended. */
  readonly job: JobState | null;
  /** What an operator asks of this node, and nothing has been done about yet. */
  readonly request: LocalRequest | null;
  readonly scheduledRestart: ScheduledRestart | null;
  /** What this node has promised to a leader that cannot reach the store; null: nothing that stands. */
  readonly promise: FailsafePromise | null;
  /** A leader in failsafe mode: the LSNs that cascading members last reported, by slot name. */
  readonly cascadePositions?: Readonly<Record<string, number>> | undefined;
  /** Only with `tenure.takeover_after`. */
  readonly unreachable?: Unreachable | undefined;
  /** On the leader, by name: standbys of which neither the daemon nor PostgreSQL answers. */
  readonly unreachableStandbys?: Readonly<Record<string, Silent>> | undefined;
  /** The agent has been told to stop. */
  readonly stopping: boolean;
  /** `watchdog.mode` is required and the watchdog cannot be used, and why; null: nothing bars this member. */
  readonly watchdogFailure: string | null;
  readonly memory: Memory;
}

/** One concrete thing to do. Nothing is left to choose when acting. */
export type Step =
  | { readonly do: 'raceInitialize' }
  /** `leaving`: the system identifier that takes its place. */
  | { readonly do: 'releaseInitialize'; readonly modRevision: number; readonly leaving?: string }
  | { readonly do: 'writeInitialize'; readonly systemIdentifier: string }
  /** The same without a leader: only where there is none. */
  | { readonly do: 'restoreInitialize'; readonly systemIdentifier: string }
  | { readonly do: 'finishBootstrap'; readonly systemIdentifier: string }
  | { readonly do: 'writeConfig' }
  /** Publishes the end of the shutdown checkpoint with which this cluster stopped accepting writes. */
  | { readonly do: 'writeDemotion'; readonly timeline: number; readonly lsn: number }
  /** Null claim: a primary that takes its key back and promotes nothing. `sync` is written with the key. */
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
  /** Reserves a timeline while the leader key is already ours. */
  | { readonly do: 'claim'; readonly claim: number }
  /** Gives the newest claim back; `modRevision` is that of the claims as they were seen. */
  | { readonly do: 'unclaim'; readonly modRevision: number }
  /** One that a backup of the store has brought back. */
  | { readonly do: 'dropLeaderKey'; readonly leaseId: string; readonly modRevision: number }
  | { readonly do: 'takeOver'; readonly leaseId: string | null; readonly modRevision: number }
  | {
      readonly do: 'resign';
      readonly floorLsn: number | null;
      readonly timeline: number | null;
      readonly candidate: string | null;
      /** Only while nobody else may lead: this node may hold more. */
      readonly ifAlone?: true;
    }
  | { readonly do: 'startJob'; readonly job: Job }
  | { readonly do: 'cancelJob' }
  | { readonly do: 'follow'; readonly upstream: Upstream | null }
  | { readonly do: 'clearFailover'; readonly modRevision: number }
  | { readonly do: 'writeHistory'; readonly timeline: number }
  /** Says what became of a former primary's unconfirmed commits, and clears their key. */
  | { readonly do: 'tellUnconfirmed'; readonly fate: string }
  | {
      readonly do: 'slots';
      readonly create: readonly string[];
      readonly drop: readonly string[];
      /** Made anew, under the same name. Absent: none. */
      readonly renew?: readonly string[];
      readonly advance: Readonly<Record<string, number>>;
    }
  | ({ readonly do: 'writeSync' } & SyncWrite)
  /** synchronous_standby_names, until it is in force for every process; null: the user's own value. */
  | { readonly do: 'setSynchronousNames'; readonly names: string | null }
  /** Lets clients in again who were kept out at a start behind the door. */
  | { readonly do: 'openDoor' }
  /** Ends a connection of a standby that stands in the way. */
  | { readonly do: 'endSender'; readonly pid: number; readonly startedAt: string }
  /** Terminates the queries that block replay on this standby. `when` ends the log message. */
  | { readonly do: 'endConflicts'; readonly when: string }
  /** Publishes that this member is not to be a synchronous standby. */
  | { readonly do: 'withdraw' }
  | { readonly do: 'killOrphans' }
  /** SIGKILL to every process of the instance, without waiting. */
  | { readonly do: 'killEverything' }
  /** What was killed is started as a standby by whoever starts it; as far as the disk allows (S8). */
  | { readonly do: 'markStandby' }
  /** Tells the operator what became of a request. */
  | ({ readonly do: 'answer'; readonly request: number } & RequestAnswer)
  | { readonly do: 'dropSchedule'; readonly why: string }
  | { readonly do: 'exit'; readonly code: number; readonly message: string };

export type Job =
  | { readonly kind: 'bootstrap' }
  /** `basebackup`: by pg_basebackup alone, whatever create_replica_methods says. */
  | {
      readonly kind: 'clone';
      readonly from: Upstream | Backup;
      readonly why: string;
      readonly basebackup?: true;
      /** The operator has not allowed the removal of the present data directory. */
      readonly oldData?: 'keep';
    }
  | { readonly kind: 'rewind'; readonly from: Upstream; readonly why: string }
  /** `door`: nobody but the daemon's own accounts and standbys gets in until `openDoor` (field D39). */
  | { readonly kind: 'start'; readonly as: 'primary'; readonly door?: true }
  | { readonly kind: 'start'; readonly as: 'standby'; readonly upstream: Upstream | null }
  /** `becomeStandby`: write standby.signal before the stop (rule S8). */
  | {
      readonly kind: 'stop';
      readonly mode: 'fast' | 'immediate';
      readonly becomeStandby: boolean;
      readonly why?: StopCause;
    }
  | { readonly kind: 'promote'; readonly claim: number }
  /** Checkpoint, fast stop, wait for a candidate to hold the end of it, release (rule F4). */
  | {
      readonly kind: 'handover';
      /** Whoever of these holds the end first will do. */
      readonly candidates: readonly string[];
      /** The one that was asked for; nobody else may win while it lives. */
      readonly named: string | null;
      /** False when the agent is stopping: the lease is released even if nobody caught up in time. */
      readonly thenStandby: boolean;
      /** mod_revision of the request in the failover key; null when nobody asked. */
      readonly request: number | null;
    }
  /** Checkpoint while serving, fast stop, start as what it was (contract 5.19). */
  | {
      readonly kind: 'restart';
      readonly as: 'primary' | 'standby';
      readonly upstream: Upstream | null;
      /** As for `start`. */
      readonly door?: true;
      readonly timeoutMs: number | null;
      /** Whom to answer; null for a scheduled one. */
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
  /** One sentence for people: the same everywhere it is shown. */
  readonly why: string;
  readonly steps: readonly Step[];
  /** Longest wait until the next look, ms. */
  readonly wakeInMs: number;
  /** Log level, for a rule whose outcomes differ in severity; absent: see rules.ts. */
  readonly level?: 'info' | 'warning' | 'error';
  /** The missing standbys that this leader's commits wait for; published in its member key. */
  readonly awaited?: readonly string[] | undefined;
}
