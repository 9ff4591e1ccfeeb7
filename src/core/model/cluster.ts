/** The decoded contents of the cluster's keys in etcd. See model.ts for terms and units. */

import type { ArchiveReport } from './archive.ts';
import type { Binaries } from './binaries.ts';
import type { DamageReport } from './damage.ts';
import type { DegradationReport } from './degradation.ts';
import type { DrainedMember } from './drain.ts';
import type { HealthLists } from './health-lists.ts';
import type { HistoryEntry } from './history.ts';
import type { Procedure } from './procedure.ts';
import type { PromotionObstacle } from './promotion-obstacle.ts';
import type { ReplayObstacle } from './replay-obstacle.ts';
import type { Restore } from './restore.ts';
import type { Tags } from './settings.ts';
import type { StreamObstacle } from './stream-obstacle.ts';
import type { RecentTakeover, Vote } from './takeover.ts';
import type { Upgrade } from './upgrade.ts';

/** The `state` in member keys and REST responses, spelled as in Patroni. */
export type MemberState =
  | 'initializing new cluster'
  | 'initdb failed'
  | 'running custom bootstrap script'
  | 'custom bootstrap failed'
  | 'creating replica'
  | 'running'
  | 'starting'
  | 'starting after custom bootstrap'
  | 'start failed'
  | 'restarting'
  | 'restart failed'
  | 'stopping'
  | 'stopped'
  | 'stop failed'
  | 'crashed';

/** The `role` in member keys and REST responses, spelled as in Patroni. */
export type MemberRole =
  'primary' | 'replica' | 'standby_leader' | 'demoted' | 'uninitialized' | 'promoted';

/** The contents of the member key, `members/<name>`, which other daemons and tools read. */
export interface MemberRecord {
  /** `postgres://host:port/database`, null when the record has none that can be read. */
  readonly connUrl: string | null;
  /** `http(s)://host:port/patroni`, null when the record has none. */
  readonly apiUrl: string | null;
  /** A {@link MemberState}, or any other text that another program wrote. */
  readonly state: string;
  /** A {@link MemberRole}. The `master` of old Patroni versions is read as `primary`. */
  readonly role: string;
  /** Patroni protocol version, such as "4.1.4". */
  readonly version: string | null;
  /** False only while the leader has not finished its checkpoint after promotion. */
  readonly checkpointAfterPromote: boolean;
  readonly tags: Tags;
  readonly pendingRestart: boolean;
  /** `{setting: {old_value, new_value}}` as published; null: none. */
  readonly pendingRestartReason: Readonly<Record<string, unknown>> | null;
  /** The scheduled restart as published; null if there is none. */
  readonly scheduledRestart: Readonly<Record<string, unknown>> | null;
  /** Primary: current position. Standby: max(received, replayed). Null when not published. */
  readonly position: number | null;
  readonly replayLsn: number | null;
  readonly receiveLsn: number | null;
  readonly replicationState: string | null;
  readonly timeline: number | null;
  readonly pause: boolean;
  /** Null for members that run Patroni. */
  readonly tenure: TenureRecord | null;
  /** Stored as `tenure.archive`; absent where archiving is off, and for Patroni. */
  readonly archive?: ArchiveReport;
}

/** How two linked sites share the timeline numbers. */
export interface SiteTimelines {
  /** This site has the first block of numbers. */
  readonly isFirst: boolean;
  /** The highest timeline that the other site is known to have used. */
  readonly usedThere: number;
}

/** The `tenure` object in the member key. Unknown fields of newer versions are ignored. */
export interface TenureRecord extends DamageReport, DegradationReport {
  readonly version: string;
  /** The oldest version that its release works with. Absent: it states none. */
  readonly oldestPeer?: string;
  /** Why this release does not work with the member's. It is set when the key is read, and is not stored. */
  readonly refusal?: string;
  /** Identifies the data directory. It changes with every initdb and clone (rule S5). */
  readonly incarnation: string | null;
  /** The member's PostgreSQL recently kept crashing as the primary. */
  readonly crashLoop?: true;
  /** Whether the member runs in a standby cluster. */
  readonly standbyCluster?: boolean;
  /** The member has read `tenure.takeover_after`. */
  readonly takeover?: true;
  /** The logical slots that would survive its promotion. */
  readonly usableSlots?: readonly string[];
  /** Some of what the data or the settings need and its machine lacks. */
  readonly missing?: readonly string[];
  /** The collation versions that its PostgreSQL provides. Absent: they have not been read. */
  readonly collations?: Readonly<Record<string, string>>;
  /** The standby needs a restart to copy logical slots. */
  readonly slotCopy?: 'waiting' | 'restarting';
  /** Absent: replay runs freely. */
  readonly replay?: ReplayObstacle;
  /** Why this standby will not stream soon. Absent: it may. */
  readonly streamObstacle?: StreamObstacle;
  /** Absent: nothing is known to prevent a promotion. */
  readonly promotionObstacle?: PromotionObstacle;
  /** The damage that keeps its PostgreSQL from starting. */
  readonly unusable?: string;
  /** On the leader: the missing standbys that its commits wait for. */
  readonly awaited?: readonly string[];
  /** Present while PostgreSQL runs other files than are installed. */
  readonly outdated?: Binaries;
}

export interface Member extends MemberRecord {
  readonly name: string;
  /** The key's lease id in decimal; null if the key has no lease. */
  readonly leaseId: string | null;
  readonly modRevision: number;
}

export interface LeaderKey {
  readonly name: string;
  /** The key's lease id in decimal; null if the key was written without a lease. */
  readonly leaseId: string | null;
  readonly createRevision: number;
  readonly modRevision: number;
}

export type Initialize =
  | { readonly kind: 'absent' }
  /** The value is empty during a bootstrap. `owner` is the bootstrapping member, known only if it runs Tenure. */
  | { readonly kind: 'bootstrapping'; readonly modRevision: number; readonly owner: string | null }
  | {
      readonly kind: 'initialized';
      readonly systemIdentifier: string;
      readonly modRevision: number;
    }
  | { readonly kind: 'garbage'; readonly text: string; readonly modRevision: number };

export interface FailoverRequest {
  /** Set for a switchover. */
  readonly leader: string | null;
  readonly candidate: string | null;
  /** An ISO 8601 timestamp; null for an immediate request. */
  readonly scheduledAt: string | null;
  /** For the failover history. Patroni omits it. */
  readonly requestedBy?: string;
  readonly modRevision: number;
}

/** `/status.logical`: what the next primary must know about logical consumers. */
export interface LogicalStatus {
  readonly primary: string;
  readonly failoverSlots: readonly string[];
  /** Their consumers wait for every standby in synchronous_standby_names. */
  readonly synchronous: boolean;
  /** In asynchronous mode: the members' slots that they wait for, each with the LSN from which they have done so. */
  readonly standbySlots: Readonly<Record<string, number>>;
  /** `SlotFacts.forkLsn` by slot name. */
  readonly forks: Readonly<Record<string, number>>;
  /** The logical slots that are neither failover slots nor in `slots`. Absent: none. */
  readonly otherSlots?: readonly string[];
  /** Those of `otherSlots` and `lost` that the standbys keep, by `tenure.keep_logical_slots`. Absent: none. */
  readonly consumerSlots?: readonly string[];
  /** The slots outside `slots` that an earlier primary had and this one lacks. Absent: none. */
  readonly lost?: readonly string[];
  /** `SlotFacts.definition` of the slots that the standbys copy, by slot name. Absent: none. */
  readonly definitions?: Readonly<Record<string, string>>;
}

/** `status`: the leader's last published LSN and slot positions. */
export interface StatusKey {
  readonly optime: number | null;
  readonly slots: Readonly<Record<string, number>>;
  readonly retainSlots: readonly string[];
  readonly logical?: LogicalStatus;
  /** Absent if the key does not exist. */
  readonly modRevision?: number;
}

/** `tenure/timeline`: timeline numbers reserved by winners of the leader key (rule S6). */
export interface TimelineReservations {
  /**
   * The reservations, newest last. Each row is [timeline, member that reserved it]. If later winners released their
   * reservations, the row also has the last such winner and marks that identify those elections (see
   * store/reset/returned-reservations.ts).
   */
  readonly claims: readonly (readonly [number, string, string?, unknown?])[];
  readonly modRevision: number;
  /** etcd was restored or replaced and lacks the newest rows. They come from this daemon's memory. */
  readonly forgotten?: true;
}

/**
 * `tenure/elected`: written in the transaction that acquires the leader key, and kept if that key is deleted. It tells
 * a member that never saw the leader key which lease to wait for (rule S1).
 */
export interface Elected {
  readonly name: string;
  readonly leaseId: string;
  /** The winner's REST address, in case its member key is gone too. Absent: unknown. */
  readonly apiUrl?: string;
  /** The address of the winner's PostgreSQL, which can outlive its keys in a pause. Absent: unknown. */
  readonly connUrl?: string;
  /** The TTL that the lease was granted with. Absent: unknown. */
  readonly ttlMs?: number;
  readonly modRevision: number;
}

/** `tenure/handover`: written in the transaction that voluntarily releases the leader key, as in a switchover. */
export interface Handover {
  readonly leader: string;
  /** The shutdown LSN, which a candidate must have reached (rule F4); null if unknown. */
  readonly floorLsn: number | null;
  readonly timeline: number | null;
  readonly candidate: string | null;
  /** Absent: unknown. */
  readonly note?: ReleaseNote | undefined;
  readonly modRevision: number;
}

/** Details of the release that only the old leader knows. They are for monitoring, and no rule reads them. */
export interface ReleaseNote {
  readonly cause: string;
  /** How long its PostgreSQL had been stopping or down; null if unknown. */
  readonly downMs: number | null;
  /** Nobody asked for this switchover: the leader gave way because of a fault. */
  readonly forFault?: true;
}

/**
 * `tenure/unconfirmed`: commits of a primary that became visible although no standby had confirmed
 * them (field D38).
 */
export interface Unconfirmed {
  readonly leader: string;
  readonly timeline: number;
  /** An upper bound on the LSNs of those commits. */
  readonly lsn: number;
  /** At least 1. */
  readonly count: number;
}

/** The contents of `/sync`, which names the members that hold all acknowledged commits (rule S5). */
export interface SyncContent {
  readonly leader: string | null;
  readonly standbys: readonly string[];
  readonly quorum: number;
}

/** `/sync` as a member last read it, with its mod_revision. */
export interface SeenSync extends SyncContent {
  readonly revision: number;
  /** Set if the value predates an etcd reset, so revisions cannot be compared: the newest timeline reserved then. */
  readonly timeline?: number | undefined;
}

/** A compare-and-swap of `/sync`. */
export interface SyncWrite {
  /** Null deletes the key. */
  readonly content: SyncContent | null;
  /** The expected mod_revision; 0 if the key must not exist. */
  readonly modRevision: number;
}

export interface SyncKey extends SyncContent {
  readonly modRevision: number;
  /** The value cannot be parsed, so the synchronous standbys are unknown (rule S4). */
  readonly unreadable?: true;
  /**
   * Set if this value is remembered from before etcd was restored or replaced: its mod_revision at that time. etcd has
   * an older `/sync` or none, and no member has written the key since.
   */
  readonly former?: number;
  /** Set with `former`: the newest timeline that was reserved at that time. */
  readonly timeline?: number;
  /** This member wrote the value as the leader, and its state file shows that it wrote no later one. */
  readonly last?: true;
}

/** One linearizable read of everything below the cluster's prefix. */
export interface ClusterView {
  /** The etcd revision of the read. */
  readonly revision: number;
  readonly initialize: Initialize;
  readonly leader: LeaderKey | null;
  /** Sorted by name. */
  readonly members: readonly Member[];
  /** `/config`. An absent key and an unreadable one are treated differently (rule S4). */
  readonly config:
    | { readonly kind: 'absent' }
    | {
        readonly kind: 'valid';
        readonly values: Readonly<Record<string, unknown>>;
        readonly modRevision: number;
      }
    | { readonly kind: 'garbage'; readonly text: string; readonly modRevision: number };
  readonly status: StatusKey;
  /** Null when the key is absent or unreadable; [] is a cluster on its first timeline. */
  readonly history: readonly HistoryEntry[] | null;
  readonly failover: FailoverRequest | null;
  readonly sync: SyncKey | null;
  /** `/failsafe`: the `api_url` of each member that must agree to failsafe mode; null if there is no such list. */
  readonly failsafe: Readonly<Record<string, string>> | null;
  readonly timelines: TimelineReservations | null;
  readonly elected: Elected | null;
  readonly handover: Handover | null;
  /** `tenure/floor`: the last release that had a shutdown LSN. It is kept across later elections. */
  readonly floor: Handover | null;
  /** `tenure/demotion`: where the primary's WAL ended when this cluster last became a standby cluster. */
  readonly demotion?: Handover;
  readonly unconfirmed: Unconfirmed | null;
  /** Both are absent when empty. */
  readonly votes?: readonly Vote[];
  readonly takeovers?: readonly RecentTakeover[];
  /** Members that were removed for good. No slot is kept for them while they are absent. */
  readonly removedMembers?: readonly string[];
  /** The addresses from which the machines of `init` and `join` connect. Absent without their registry. */
  readonly machineAddresses?: readonly string[];
  /** The site that `init --standby-of` has linked with this one. */
  readonly otherSite?: {
    readonly scope: string;
    readonly copy?: SiteCopy;
    /** Absent until tenure-machine has recorded them. */
    readonly timelines?: SiteTimelines;
  };
  /** Absent: the cluster was not adopted from another daemon. */
  readonly adoption?: 'open' | 'finished';
  /** The adoption is open, and its rollback would return the cluster to Patroni. */
  readonly mayReturnToPatroni?: true;
  /** Those of the machines that are no witnesses. */
  readonly databaseMachines?: readonly { readonly name: string; readonly address: string }[];
  readonly expected?: HealthLists['expected'] & { readonly modRevision: number };
  readonly silences?: HealthLists['silences'] & { readonly modRevision: number };
  /** Absent if no member is drained. */
  readonly drained?: readonly DrainedMember[];
  /** The maintenance procedure that is running or unfinished. */
  readonly procedure?: Procedure;
  /** The last major upgrade. */
  readonly upgrade?: Upgrade;
  /** The last restore in place. */
  readonly restore?: Restore;
  /** How often this daemon has seen etcd restored or replaced. Absent if never. */
  readonly replaced?: number;
  /** etcd is out of space and rejects writes, so the leader key can be neither released nor acquired. */
  readonly full?: true;
  /** One line for each key that could not be understood: key, what was found, what is allowed. */
  readonly problems: readonly string[];
}

/** Whether `/config` has `pause` set. A daemon's settings may not reflect that yet. */
export function isPaused({ config }: ClusterView): boolean {
  const pause = config.kind === 'valid' ? config.values.pause : undefined;
  return ['true', 'on', 'yes', '1'].includes(String(pause).toLowerCase());
}

/** These members of a standby site replace their data once, in this order, by a clone of the primary site. */
export interface SiteCopy {
  readonly id: string;
  /** The system identifier and the major version of the primary site. */
  readonly system: string;
  readonly version: number;
  readonly binDir?: string;
  /** Each member deletes its data before its clone, even if the site has no other copy. */
  readonly deleteFirst?: true;
  readonly members: readonly string[];
}
