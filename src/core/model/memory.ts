/** What one HA cycle passes to the next, by subject. Only core/memory produces a Memory. */
import type { StoreMemory } from '../dcs-reset/detection.ts';
import type { Detached } from '../memory/detached.ts';
import type { LeaderAnswers } from '../memory/leader-answers.ts';
import type { Received } from '../memory/received.ts';
import type { Replay } from '../memory/replay.ts';
import type { DiskSilence, Silence } from '../memory/unresponsive.ts';
import type { StreamingMemory } from '../sync/streaming.ts';
import type { FormerMembers, LastLeader, Parted, TimelineOwner, Told } from './dcs-records.ts';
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
  /** When the agent started. */
  readonly startedAt: number;
  /** Leases that the leader key may have been on when this node's earlier life ended, by its own record on disk. */
  readonly formerLeaseIds: readonly string[];
  /** The machine was started since then; or this is a copy of it, and that life goes on elsewhere. */
  readonly rebooted: boolean;
}

interface ElectionMemory {
  /** Last seen holder of the leader key, with the lease that backed it. */
  readonly lastLeader: LastLeader | null;
  /** When the key was first seen free again, with nobody promoted, after the hand-over that wrote this `tenure/floor`. */
  readonly unmetFloor: { readonly modRevision: number; readonly since: number } | null;
  /** It held the leader key, and its time was over before it could renew: others may have led since. */
  readonly lapsed: boolean;
  /** {@link LeaseFacts.revivals} at the last look. */
  readonly revivals: number;
  /** Since when the leader key has been free, and anybody could take it: not before a pause was over; null while it is held. */
  readonly leaderlessSince: number | null;
  /** At the last look members let a free leader key be: the cluster was paused, or the store did not know it. */
  readonly held?: boolean;
  /** Since when this node has seen its own member key at every look, and on the same lease; null while it does not. */
  readonly memberSince: number | null;
  readonly memberLeaseId: string | null;
  /** Whom to ask, also where the store was emptied and they have no key yet. */
  readonly members: FormerMembers;
  /** Since when enough standbys have voted for a takeover. */
  readonly votedSince?: number | undefined;
  /** The latest attempt in the present election. */
  readonly fastForward?: FastForwardAttempt | undefined;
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
  /** Timelines that this node promoted itself to, by its own record on disk (rule S6). */
  readonly promotedHere: readonly number[];
  /** The name that this member had then, by timeline; not there: the one that it has. */
  readonly promotedAs: Readonly<Record<string, string>>;
  /** The postmaster that was last told to promote, by its own record on disk: at the latest by then, and possibly
   * not yet told: what was never asked for is taken back. */
  readonly promotionAsked: { readonly pid: number; readonly startTicks: number } | null;
  /** Who was elected for the timeline that this standby is on; null: not known, or it is none. */
  readonly owner: TimelineOwner | null;
  /** The newest claim of a timeline that the store had when it could last be read. */
  readonly claim: TimelineOwner | null;
  /** Known since these data were last compared with a leader's; null: they part from nobody's under one number. */
  readonly parted: Parted | null;
  /** Who took the place of the primary whose data these are; null: nobody, or it has been started since. */
  readonly succeeded: Successor | null;
}

interface DcsMemory {
  readonly store: StoreMemory;
  /** What members have told of a store that this one has forgotten. */
  readonly told: readonly Told[];
  /** Timeline for which this leader has brought `/history` up to date. */
  readonly historyWrittenFor: number | null;
}

interface HealthMemory {
  /** The postmaster as it was last seen alive; null once its end has been seen. */
  readonly postmaster: { readonly pid: number; readonly startTicks: number } | null;
  /** PostgreSQL was last known to run as. */
  readonly lastRole: 'primary' | 'replica' | null;
  /** Since when this node, as leader, has had no running primary. */
  readonly primaryDownSince: number | null;
  /** When a primary of this node ended although nobody had asked it to, newest last (field D69). */
  readonly crashes: readonly number[];
  /**
   * How often in a row a standby of this node ended by itself right after its start, and when it last did, monotonic ms;
   * null: it has not since it last ran for long.
   */
  readonly earlyEnds: { readonly count: number; readonly at: number } | null;
  /** Pid of the checkpointer; null from a crash until PostgreSQL answers again. */
  readonly checkpointer?: number | null;
  readonly unplannedStop?: UnplannedStop | null;
  /** Since when PostgreSQL, which runs, gives no sign of life. */
  readonly silence: Silence;
  /** The same of the disk below a running primary. */
  readonly diskSilence: DiskSilence;
}

interface JobMemory {
  /** Rewinds, clones and starts that failed since the last success, newest last. */
  readonly failures: readonly {
    readonly kind: JobKind;
    readonly at: number;
    readonly why: string;
    readonly notBegun?: true;
    /** Of a promotion: another attempt would keep clients waiting for too long. */
    readonly final?: true;
  }[];
  /** When pre_promote last refused a promotion of this node; null: it has not since one succeeded. */
  readonly promotionRefused: number | null;
  /** Since when no stop of PostgreSQL, nor a hand-over, could even begin, one after the other; null: the last one did. */
  readonly stopRefusedSince: number | null;
  /** The last requested hand-over that did not come about: mod_revision of the request, and why. */
  readonly failedHandover: { readonly request: number; readonly why: string } | null;
  /** PostgreSQL has answered since the last job ended: what it is like now is no longer that job's doing. */
  readonly answeredSince: boolean;
}

interface StandbyMemory {
  /** Present from when the cluster is seen to be a standby cluster until it has a primary again. */
  readonly standbyCluster?: RemoteMemory | undefined;
  /** Since when a running standby that should stream has not been streaming; null while it does. */
  readonly notStreamingSince: number | null;
  /** The leader, as a primary, has answered at every look of a standby that does not stream: who, and for how long. */
  readonly leaderAnswers: LeaderAnswers | null;
  /** Whom this standby last received WAL from, as host and port, and since when; null: from nobody so far. */
  readonly receiving: { readonly from: string; readonly since: number } | null;
  /** The last look saw it stream: one look may fall into a connection that its primary ends at once. */
  readonly streamed: boolean;
  /** How far this standby has replayed, and when that last moved; null: it is none. */
  readonly replay: Replay | null;
  readonly detached?: Detached | undefined;
  readonly received?: Received | undefined;
  /** A standby that is behind its leader and gets nothing: where it stands, and since when. */
  readonly stranded: { readonly lsn: number; readonly since: number } | null;
  readonly streamAttempts?: StreamAttempts | null;
  /** Since when this member has been asking to leave `/sync`; null while it is not. */
  readonly withdrawingSince: number | null;
}

interface ReplicationMemory {
  /** Of this node as a primary: what its standbys have done lately. */
  readonly streaming: StreamingMemory;
  /** By pid. */
  readonly senders?: Readonly<Record<number, SenderActivity>>;
  /** Slots that are or were a member's: when it was last in the store. */
  readonly memberSlots: Readonly<Record<string, number>>;
  /** Slots of this server that are, or were, permanent slots of the configuration. */
  readonly configuredSlots?: readonly string[];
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
  /** Why the daemon's own replication connection to the leader last failed; null: it did not. */
  readonly error: string | null;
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
  /** The last of them that answered, if the local WAL is part of its history. */
  readonly source: Upstream | null;
}
