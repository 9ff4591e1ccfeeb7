/** What one HA cycle passes to the next, by subject. Only core/memory produces a Memory. Times are monotonic ms. */
import type { EtcdResetMemory } from '../dcs-reset/detection.ts';
import type { Detached } from '../memory/detached.ts';
import type { LeaderAnswers } from '../memory/leader-answers.ts';
import type { Received } from '../memory/received.ts';
import type { Replay } from '../memory/replay.ts';
import type { DiskUnresponsiveness, ServerUnresponsiveness } from '../memory/unresponsive.ts';
import type { StreamingMemory } from '../sync/streaming.ts';
import type { WorkingLogins } from './broken-logins.ts';
import type {
  FormerMembers,
  LastLeader,
  LastPrimary,
  RememberedPeerReport,
  TimelineDivergence,
  TimelineOwner,
} from './dcs-records.ts';
import type { ReasonToGiveWay } from './degradation.ts';
import type { Position } from './history.ts';
import type { JobKind } from './job-kind.ts';
import type { Successor } from './server.ts';
import type { Upstream } from './upstream.ts';

/** Flat, because `journal.jsonl` stores it under these field names. */
export interface Memory
  extends DaemonMemory,
    ElectionMemory,
    TimelineMemory,
    DcsMemory,
    HealthMemory,
    JobMemory,
    StandbyMemory,
    ReplicationMemory {}

interface DaemonMemory {
  /** When the daemon started. */
  readonly startedAt: number;
  /** The leases that the leader key may have been attached to when the previous run ended, from the state file. */
  readonly formerLeaseIds: readonly string[];
  /** The boot id has changed since that run: the machine was rebooted, or it is a copy and that run continues. */
  readonly rebooted: boolean;
}

interface ElectionMemory {
  /** The last seen holder of the leader key, with its lease. */
  readonly lastLeader: LastLeader | null;
  /** Absent until etcd has been read. */
  readonly lastPrimary?: LastPrimary | undefined;
  /**
   * Set if the leader key became free again, without a promotion, after the switchover that wrote `tenure/floor` (the
   * shutdown LSN): that key's mod_revision, and when the leader key was first seen free.
   */
  readonly unmetFloor: { readonly modRevision: number; readonly since: number } | null;
  /** This member held the leader key and its deadline passed without a renewal, so others may have led since. */
  readonly lapsed: boolean;
  /** {@link LeaseFacts.revivals} in the last cycle. */
  readonly revivals: number;
  /** Since when the leader key has been free; null while it has a holder. It restarts when `held` ends. */
  readonly leaderlessSince: number | null;
  /** The leader race was on hold in the last cycle: the cluster was paused, or etcd had no record of it. */
  readonly held?: boolean;
  /** Since when every cycle has seen this member's own key on the same lease; null if the last one did not see it. */
  readonly memberSince: number | null;
  readonly memberLeaseId: string | null;
  /** The REST addresses of the members, so that they can be queried while their keys are missing. */
  readonly members: FormerMembers;
  /** Since when enough standbys have voted for a takeover. */
  readonly votedSince?: number | undefined;
  /** The last seen holder of the leader key, and how many in a row before it were never promoted. */
  readonly winner?: Winner | undefined;
  /** The latest attempt in the present election. */
  readonly fastForward?: FastForwardAttempt | undefined;
  /** Why and when this member last lost the leader key while its daemon ran. Absent: not in the last minutes. */
  readonly gaveWay?: { readonly reason: ReasonToGiveWay; readonly at: number } | undefined;
  /** The times in the last minutes at which the probes lost another member. */
  readonly lostLinks?: readonly LostLink[] | undefined;
}

export interface LostLink {
  readonly name: string;
  /** That member's lease at the time. */
  readonly leaseId: string;
  readonly at: number;
}

interface Winner {
  readonly name: string;
  readonly createRevision: number;
  readonly promoted: boolean;
  readonly failedBefore: number;
}

export interface FastForwardAttempt {
  readonly from: string;
  readonly targetLsn: number;
  readonly startedAt: number;
  /** Absent while it runs. */
  readonly endedAt?: number;
}

/** Also persisted, in the NodeRecord. */
export interface TimelineMemory {
  /** The timelines that this member began a promotion to, including failed promotions (rule S6). */
  readonly promotedHere: readonly number[];
  /** This member's name at each of those promotions, by timeline. A missing entry means the current name. */
  readonly promotedAs: Readonly<Record<string, string>>;
  /**
   * The postmaster that was last asked to promote. It is recorded before the request is sent, and cleared if the
   * request was never sent.
   */
  readonly promotionAsked: { readonly pid: number; readonly startTicks: number } | null;
  /** The member that was elected for the local timeline; null if unknown. */
  readonly owner: TimelineOwner | null;
  /** The newest timeline reservation that this member has seen in etcd. */
  readonly claim: TimelineOwner | null;
  /** The known divergence of the local WAL under a shared timeline number; null if there is none. */
  readonly parted: TimelineDivergence | null;
  /** The member that replaced this one as the primary; null if none did, or PostgreSQL has been started since. */
  readonly succeeded: Successor | null;
}

interface DcsMemory {
  readonly store: EtcdResetMemory;
  /** Recent peer reports that show something that etcd has lost. */
  readonly told: readonly RememberedPeerReport[];
  /** Timeline for which this leader has brought `/history` up to date. */
  readonly historyWrittenFor: number | null;
}

interface HealthMemory {
  /** The postmaster that was last seen alive; null once its exit has been seen. */
  readonly postmaster: { readonly pid: number; readonly startTicks: number } | null;
  /** The role in which PostgreSQL last answered. */
  readonly lastRole: 'primary' | 'replica' | null;
  /** Since when this node, as leader, has had no running primary. */
  readonly primaryDownSince: number | null;
  /** When the local primary crashed, newest last (field D69). */
  readonly crashes: readonly number[];
  /**
   * How many times in a row the local standby exited by itself shortly after starting, and when it last did. Null once
   * it has kept running for a minute.
   */
  readonly earlyEnds: {
    readonly count: number;
    /** How many of the latest runs lasted only seconds. It is 0 once the present run has lasted longer. */
    readonly brief?: number;
    readonly at: number;
  } | null;
  /** Pid of the checkpointer; null from a crash until PostgreSQL answers again. */
  readonly checkpointer?: number | null;
  readonly unplannedStop?: UnplannedStop | null;
  /** Absent before the first cycle. */
  readonly wal?: WalVerification;
  /** Tracks how long the running PostgreSQL has been unresponsive. */
  readonly silence: ServerUnresponsiveness;
  /** Tracks how long the disk of a running primary has been unresponsive. */
  readonly diskSilence: DiskUnresponsiveness;
  /** When this leader's disk was last stalled while no other member could take over. */
  readonly stalledWithoutSuccessorAt?: number | undefined;
  /** Present while this member leads and its new logins fail. */
  readonly workingLogins?: WorkingLogins | undefined;
}

interface JobMemory {
  /** The jobs that failed since the last success, newest last. */
  readonly failures: readonly {
    readonly kind: JobKind;
    readonly at: number;
    readonly why: string;
    readonly notBegun?: true;
    /** For a promotion: another attempt would keep clients waiting for too long. */
    readonly final?: true;
  }[];
  /** When `pre_promote` last refused a promotion; null if it has not since the last successful one. */
  readonly promotionRefused: number | null;
  /** Since when every stop or switchover job has failed before it could begin; null if the last one began. */
  readonly stopRefusedSince: number | null;
  /** The last requested switchover that failed: the request's mod_revision, and the reason. */
  readonly failedHandover: { readonly request: number; readonly why: string } | null;
  /** When a job of each kind last failed. Unlike `failures`, this outlasts a server that runs again. */
  readonly failedAt?: Readonly<Partial<Record<JobKind, number>>> | undefined;
  /** PostgreSQL has answered since the last job ended, so that job does not explain its current state. */
  readonly answeredSince: boolean;
}

interface StandbyMemory {
  /** Present from when the cluster is seen to be a standby cluster until it has a primary again. */
  readonly standbyCluster?: RemoteMemory | undefined;
  /** Since when a running standby that should stream has not been streaming; null while it does. */
  readonly notStreamingSince: number | null;
  /** How long the leader has answered as a primary in every cycle while this standby was not streaming. */
  readonly leaderAnswers: LeaderAnswers | null;
  /** The host and port that this standby last streamed from, and since when; null if it has never streamed. */
  readonly receiving: { readonly from: string; readonly since: number } | null;
  /** The standby was streaming in the last cycle. One cycle may catch a connection that the primary closes at once. */
  readonly streamed: boolean;
  /** This standby's replay LSN and when it last advanced; null if PostgreSQL is stopped or a primary. */
  readonly replay: Replay | null;
  readonly detached?: Detached | undefined;
  readonly received?: Received | undefined;
  /** Set while this standby is behind the leader and receives no WAL: its LSN, and since when it has been there. */
  readonly stranded: { readonly lsn: number; readonly since: number } | null;
  readonly streamAttempts?: StreamAttempts | null;
  /** Since when this member has been asking to leave `/sync`; null while it is not. */
  readonly withdrawingSince: number | null;
}

interface ReplicationMemory {
  /** On a primary: the recent activity of its standbys. */
  readonly streaming: StreamingMemory;
  /** The attempts to change `synchronous_standby_names` since the last one that succeeded. */
  readonly failedNameChanges?: number | undefined;
  /** The activity of each walsender, by pid. */
  readonly senders?: Readonly<Record<number, SenderActivity>>;
  /** For each slot that is or was a member's: when that member was last seen in etcd. */
  readonly memberSlots: Readonly<Record<string, number>>;
  /** Slots of this server that are, or were, permanent slots of the configuration. */
  readonly configuredSlots?: readonly string[];
}

/** What the daemon knows about the completeness of the local WAL (rule S14). */
export interface WalVerification {
  /** The WAL is whole if it reaches this position. Null: no such position is known. */
  readonly wholeAt: Position | null;
  /** Absent: the WAL is verified. */
  readonly unverifiedSince?: number;
}

/** PostgreSQL went down although no job of this daemon was stopping it. */
export interface UnplannedStop {
  /** When it was noticed, monotonic ms. */
  readonly at: number;
  /** `child`: the postmaster survived and restarted its children. `shutdown`: a clean one. */
  readonly kind: 'postmaster' | 'child' | 'shutdown';
}

/** What a standby that does not stream knows about its attempts under the present leader. */
export interface StreamAttempts {
  readonly leader: string;
  readonly since: number;
  /** Why the daemon's own replication connection to the leader last failed; null if it succeeded. */
  readonly error: string | null;
  /** The standby gets no WAL beyond `lsn`, from the leader or from the archive, and so serves no reads. */
  readonly stuck?: { readonly lsn: number; readonly walRemoved: boolean } | undefined;
}

/** The last sign of life from a walsender's client. */
export interface SenderActivity {
  /** Changes with every reply, and when the client falls behind. */
  readonly mark: string;
  readonly since: number;
  /** As of the last answer from PostgreSQL. */
  readonly silentMs: number;
}

export interface RemoteMemory {
  /** As last configured. */
  readonly servers: readonly Upstream[];
  /** The last of those servers that answered, if the local WAL is part of its history. */
  readonly source: Upstream | null;
}
