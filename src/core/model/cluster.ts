/** What the store says about the cluster (contract section 2), decoded. Terms and units: model.ts. */
import type { ArchiveReport } from './archive.ts';
import type { HistoryEntry } from './history.ts';
import type { ReplayObstacle } from './replay-obstacle.ts';
import type { Tags } from './settings.ts';
import type { StreamObstacle } from './stream-obstacle.ts';
import type { RecentTakeover, Vote } from './takeover.ts';

/** State words of member keys and REST answers, exactly as contract section 4 has them. */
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

/** Role words of member keys and REST answers (contract 2.5, appendix E). */
export type MemberRole =
  | 'primary'
  | 'replica'
  | 'standby_leader'
  | 'demoted'
  | 'uninitialized'
  | 'promoted';

/** What other agents and tools read of a member: the content of `members/<name>` (contract 2.5). */
export interface MemberRecord {
  /** `postgres://host:port/database`, null when the record has none that can be read. */
  readonly connUrl: string | null;
  /** `http(s)://host:port/patroni`, null when the record has none. */
  readonly apiUrl: string | null;
  /** A word of {@link MemberState}, or whatever a foreign record says. */
  readonly state: string;
  /** A word of {@link MemberRole}; `master` of old records is read as `primary`. */
  readonly role: string;
  /** Patroni protocol version, such as "4.1.4". */
  readonly version: string | null;
  /** False only while the leader has not finished its checkpoint after promotion. */
  readonly checkpointAfterPromote: boolean;
  readonly tags: Tags;
  readonly pendingRestart: boolean;
  /** `{setting: {old_value, new_value}}` as published; null: none. */
  readonly pendingRestartReason: Readonly<Record<string, unknown>> | null;
  /** As published; null: none. */
  readonly scheduledRestart: Readonly<Record<string, unknown>> | null;
  /** Primary: current position. Standby: max(received, replayed). Null when not published. */
  readonly position: number | null;
  readonly replayLsn: number | null;
  readonly receiveLsn: number | null;
  readonly replicationState: string | null;
  readonly timeline: number | null;
  readonly pause: boolean;
  /** Our own addition; null for members that run Patroni. */
  readonly tenure: TenureRecord | null;
  /** Stored as `tenure.archive`; absent where archiving is off, and for Patroni and older daemons. */
  readonly archive?: ArchiveReport;
}

/** Our object in the member key. Unknown fields of newer versions are ignored. */
export interface TenureRecord {
  readonly version: string;
  /** Identity of the data directory's life: changes with every initdb and clone (rule S5). */
  readonly incarnation: string | null;
  /** Its PostgreSQL recently kept crashing as the primary. */
  readonly crashLoop?: true;
  /** Whether it runs as a member of a standby cluster. Absent: its version cannot. */
  readonly standbyCluster?: boolean;
  /** It supports takeovers, and has read `tenure.takeover_after`. */
  readonly takeover?: true;
  /** It can fetch missing WAL from another standby, and takes part in elections while outside `/sync`. */
  readonly fastForward?: true;
  /** Absent: replay runs freely, or its version does not report this. */
  readonly replay?: ReplayObstacle;
  /** Why this standby will not stream soon. Absent: it may, or its version does not report this. */
  readonly streamObstacle?: StreamObstacle;
  /** Of the leader: the missing standbys that its commits wait for. */
  readonly awaited?: readonly string[];
}

export interface Member extends MemberRecord {
  readonly name: string;
  /** Decimal lease id behind the key; null when the key has no lease. */
  readonly leaseId: string | null;
  readonly modRevision: number;
}

export interface LeaderKey {
  readonly name: string;
  /** Decimal lease id behind the key; null when somebody put the key without a lease. */
  readonly leaseId: string | null;
  readonly createRevision: number;
  readonly modRevision: number;
}

export type Initialize =
  | { readonly kind: 'absent' }
  /** A bootstrap is in progress (empty value); `owner` is known when one of our agents runs it. */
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
  /** ISO 8601 text, null when it is to happen now. */
  readonly scheduledAt: string | null;
  readonly modRevision: number;
}

/** `status`: the leader's last published position and slot positions (contract 2.3). */
export interface StatusKey {
  readonly optime: number | null;
  readonly slots: Readonly<Record<string, number>>;
  readonly retainSlots: readonly string[];
  /** Not there: neither is the key. */
  readonly modRevision?: number;
}

/** `tenure/timeline`: timeline numbers reserved by winners of the leader key (rule S6). */
export interface TimelineClaims {
  /**
   * Newest last: [timeline, member that reserved it, the last who won after it in this store and gave its claim back,
   * the last elections that ended so (store/reset/returned-reservations.ts)].
   */
  readonly claims: readonly (readonly [number, string, string?, unknown?])[];
  readonly modRevision: number;
  /** The newest are from the store before this one, which was restored or replaced, and not written yet. */
  readonly forgotten?: true;
}

/**
 * `tenure/elected`: written in the transaction that takes the leader key, and still there when somebody
 * deletes that key: whoever did not see the winner lead finds here whose lease to wait for (rule S1).
 */
export interface Elected {
  readonly name: string;
  readonly leaseId: string;
  /** Where to ask it when its member key is gone too; absent: an older daemon wrote this. */
  readonly apiUrl?: string;
  /** The ttl that the lease was granted with; absent: an older daemon wrote this. */
  readonly ttlMs?: number;
  readonly modRevision: number;
}

/** `tenure/handover`: written in the transaction that releases the leader key on purpose. */
export interface Handover {
  readonly leader: string;
  /** End of the shutdown checkpoint record, bytes: the floor of the race (rule F4). Null: unknown. */
  readonly floorLsn: number | null;
  readonly timeline: number | null;
  readonly candidate: string | null;
  /** Absent: an older daemon released the key. */
  readonly note?: ReleaseNote | undefined;
  readonly modRevision: number;
}

/** What only the old leader knows about its release of the key. For monitoring; no rule reads it. */
export interface ReleaseNote {
  readonly cause: string;
  /** For how long its PostgreSQL had been stopping or down, ms. Null: unknown. */
  readonly downMs: number | null;
}

/**
 * `tenure/unconfirmed`: commits of a primary that became visible although no standby had confirmed
 * them (field D38).
 */
export interface Unconfirmed {
  readonly leader: string;
  readonly timeline: number;
  /** None of them is above this, bytes. */
  readonly lsn: number;
  /** At least 1. */
  readonly count: number;
}

/** Content of `sync`: who holds what was acknowledged (contract 2.3, 5.15; rule S5). */
export interface SyncContent {
  readonly leader: string | null;
  readonly standbys: readonly string[];
  readonly quorum: number;
}

/** What a member has seen there, and the mod_revision that it had. */
export interface SeenSync extends SyncContent {
  readonly revision: number;
  /** Seen in the store before this one, whose revisions say nothing here: newest timeline that was claimed then. */
  readonly timeline?: number | undefined;
}

/** What is to become of `/sync`, if it still is as it was seen. */
export interface SyncWrite {
  /** Null: the key goes. */
  readonly content: SyncContent | null;
  /** Of the key as it was seen, 0 when it was not there. */
  readonly modRevision: number;
}

export interface SyncKey extends SyncContent {
  readonly modRevision: number;
  /** It cannot be understood: what it promises is not known (rule S4). */
  readonly unreadable?: true;
  /**
   * The store was restored or replaced, and has an earlier `/sync` than this one, or none; nobody has written it there
   * since. This is its mod_revision in the store before.
   */
  readonly former?: number;
  /** With `former`: newest timeline that was claimed then. */
  readonly timeline?: number;
  /** By the own record of the leader that wrote it: nobody has seen a later word of that one. */
  readonly last?: true;
}

/** One linearizable read of everything below the cluster's prefix. */
export interface ClusterView {
  /** Store revision of the read. */
  readonly revision: number;
  readonly initialize: Initialize;
  readonly leader: LeaderKey | null;
  /** Sorted by name. */
  readonly members: readonly Member[];
  /** `/config` as it stands; absent and unreadable are different things (rule S4). */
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
  /** `/failsafe`: api_url by name of all who have to agree that a leader goes on without the store; null: no such list. */
  readonly failsafe: Readonly<Record<string, string>> | null;
  readonly timelines: TimelineClaims | null;
  readonly elected: Elected | null;
  readonly handover: Handover | null;
  /** `tenure/floor`: the last marker that had a floor, however many have led since. */
  readonly floor: Handover | null;
  /** `tenure/demotion`: where the primary's WAL ended when this cluster last became a standby cluster. */
  readonly demotion?: Handover;
  readonly unconfirmed: Unconfirmed | null;
  /** Both are absent when empty. */
  readonly votes?: readonly Vote[];
  readonly takeovers?: readonly RecentTakeover[];
  /** How often this daemon has seen the store become another one, restored or replaced; not there: never. */
  readonly replaced?: number;
  /** The store takes no writes for want of space: no key can be given away or taken. Not there: it does. */
  readonly full?: true;
  /** One line for each key that could not be understood: key, what was found, what is allowed. */
  readonly problems: readonly string[];
}

/** Whether `/config` says so; a daemon may not have heard of it yet. */
export function isPaused({ config }: ClusterView): boolean {
  const pause = config.kind === 'valid' ? config.values.pause : undefined;
  return ['true', 'on', 'yes', '1'].includes(String(pause).toLowerCase());
}
