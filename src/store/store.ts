/**
 * The operations on the cluster state in etcd that the HA loop and lease renewal use. `ClusterStore` implements them.
 */

import type { HistoryEntry } from '../core/model/history.ts';
import type {
  ClusterView,
  Handover,
  SyncContent,
  SyncWrite,
  TimelineReservations,
  Unconfirmed,
} from '../core/model/model.ts';
import type { Takeover, Vote } from '../core/model/takeover.ts';
import type { ConfigAuthor } from '../protocol/config-history.ts';
import type { StatusContent } from './codec/codecs.ts';
import type { PublishedMember } from './codec/members.ts';
import type { NewFailover } from './operators.ts';

export type { StatusContent } from './codec/codecs.ts';
export type { PublishedMember } from './codec/members.ts';
export type { NewFailover } from './operators.ts';

export type NewVote = Omit<Vote, 'modRevision' | 'leaseId'> & { readonly leaseId: string };

/** Identifies one term as leader by the lease and mod_revision of the key. Leader writes compare both (rule S2). */
export interface Leadership {
  readonly leaseId: string;
  readonly modRevision: number;
}

export interface Renewal {
  /** The TTL that the keep-alive returned, or 0 if the lease has expired. */
  readonly ttlSeconds: number;
  /** True if a linearizable read after the keep-alive showed this member's leader key, in the same raft term. */
  readonly proven: boolean;
  /** True if the leader key is known to be absent or changed. A renewal can be neither proven nor lost. */
  readonly lost: boolean;
  readonly why: string;
  /** The current lease and mod_revision of a lost leader key that still names this member. */
  readonly movedTo?: Leadership | undefined;
  /** A lost leader key names another member. */
  readonly replaced?: boolean | undefined;
}

export type CampaignResult =
  | {
      readonly won: true;
      readonly leadership: Leadership;
      readonly raftTerm: number;
      readonly revision: number;
    }
  | { readonly won: false; readonly why: string };

export interface LeaseLife {
  /** The remaining time, rounded up to whole seconds, or 0 if the lease has expired. */
  readonly leftMs: number;
  /** The granted TTL, or 0 if the lease has expired. */
  readonly ttlMs: number;
}

export interface Store {
  /** The time limit for one operation: `retry_timeout` of the dynamic configuration. */
  retryTimeoutMs: number;
  /**
   * If etcd returns only stale responses for this long, it is accepted as wiped or restored, and `problems` reports
   * that. Must be at least ttl + retry_timeout, so that every earlier fencing deadline has passed. Default: 60 s.
   */
  forgetAfterMs: number;
  /**
   * Reads linearizably. The result is never older than this daemon's last write, and never comes from an older raft
   * term than one already seen (rule S3).
   * @throws StoreUnavailable
   */
  read(): Promise<ClusterView>;
  /** Grants a new lease with a random id. Returns what was granted. */
  grantLease(
    ttlSeconds: number,
  ): Promise<{ readonly leaseId: string; readonly ttlSeconds: number }>;
  /** Sends a keep-alive without a proof, which is enough for a member key. */
  keepAlive(leaseId: string): Promise<{ readonly ttlSeconds: number }>;
  /**
   * Renews a lease before the leader key is attached to it, with a proof as in {@link Store.renew}. A `ttlSeconds` of 0
   * means that the lease has expired.
   * @throws StoreUnavailable also if etcd's raft leader keeps changing
   */
  refresh(
    leaseId: string,
    options?: { readonly timeoutMs: number },
  ): Promise<{ readonly ttlSeconds: number }>;
  /** Sends a keep-alive and proves it (rule S1). The caller must count the TTL from a time taken before the call. */
  renew(name: string, leadership: Leadership, options?: RenewOptions): Promise<Renewal>;
  /** The remaining time of any lease. An expiry is confirmed by a linearizable read in the same raft term. */
  leaseRemaining(leaseId: string): Promise<LeaseLife>;
  /**
   * Acquires the free leader key, reserves the timeline `claim` and deletes the switchover marker in one transaction
   * (rule S6). `claim` is null if a primary reacquires its key and will not promote. With `sync`, the transaction also
   * replaces `/sync`, and fails if that key has changed.
   */
  campaign(
    name: string,
    leaseId: string,
    claim: number | null,
    seenTimelinesRevision: number,
    sync?: SyncWrite,
    takeover?: Takeover,
  ): Promise<CampaignResult>;
  /** Returns the vote's new mod_revision, or null if `modRevision` is given and no longer matches. */
  writeVote(vote: NewVote, modRevision: number | null): Promise<number | null>;
  deleteVote(name: string): Promise<void>;
  /** Deletes the record of a takeover, if it still has this mod_revision. */
  deleteTakeover(timeline: number, modRevision: number): Promise<void>;
  /** Sends a request of several packets that changes nothing, but must reach a majority of etcd's members. */
  sendLargeRequest(timeoutMs: number): Promise<void>;
  /** Releases the newest reservation, for which no promotion was requested. False if it or the leader key changed. */
  releaseTimeline(leadership: Leadership, seenTimelinesRevision: number): Promise<boolean>;
  /** Reserves a timeline while this member leads. False if the leader key or the reservations have changed. */
  reserveTimeline(
    name: string,
    leadership: Leadership,
    claim: number,
    seenTimelinesRevision: number,
  ): Promise<boolean>;
  /** Moves a leader key that names this member from another lease, such as a previous run's, to `leaseId`. */
  moveLeaderKey(
    name: string,
    leaseId: string,
    seen: { readonly modRevision: number },
  ): Promise<CampaignResult>;
  /** Deletes a leader key that was restored from an etcd backup, but not its lease. False if the key has changed. */
  dropLeaderKey(found: Leadership): Promise<boolean>;
  /** Writes back the reservations that etcd lost, as {@link Store.read} returned them. False if the key has changed. */
  restoreReservations(claims: TimelineReservations): Promise<boolean>;
  /**
   * Deletes the leader key, writes the switchover marker, and publishes `status` if given. False if this member no
   * longer held the key.
   */
  resign(
    leadership: Leadership,
    marker: Omit<Handover, 'modRevision'>,
    status: StatusContent | null,
  ): Promise<boolean>;
  /** Creates an empty `/initialize` if the key is absent, and records which member bootstraps. */
  raceInitialize(name: string): Promise<boolean>;
  /** Writes the system identifier to `/initialize` only if that key is absent. */
  restoreInitialize(systemIdentifier: string): Promise<void>;
  /** Deletes the empty `/initialize` that `name` created, or replaces it atomically with `systemIdentifier`. */
  releaseInitialize(name: string, modRevision: number, systemIdentifier?: string): Promise<boolean>;
  /** Writes `/initialize`, `/config`, the leader key and the first timeline reservation in one transaction. */
  finishBootstrap(
    name: string,
    leaseId: string,
    systemIdentifier: string,
    config: Readonly<Record<string, unknown>>,
  ): Promise<CampaignResult>;
  /** Writes the member key, unless the same value was last written with the same lease. */
  writeMember(name: string, leaseId: string, record: PublishedMember): Promise<void>;
  /** This and the following writes return false if this member no longer leads. An unchanged value is skipped. */
  writeStatus(leadership: Leadership, status: StatusContent): Promise<boolean>;
  writeHistory(leadership: Leadership, history: readonly HistoryEntry[]): Promise<boolean>;
  writeInitialize(leadership: Leadership, systemIdentifier: string): Promise<boolean>;
  writeConfig(
    leadership: Leadership,
    config: Readonly<Record<string, unknown>>,
    isFirst?: boolean,
  ): Promise<boolean>;
  writeFailsafe(
    leadership: Leadership,
    members: Readonly<Record<string, string>>,
  ): Promise<boolean>;
  /** Null clears the record: no commits are unconfirmed, or their outcome has been reported. */
  writeUnconfirmed(leadership: Leadership, unconfirmed: Unconfirmed | null): Promise<boolean>;
  writeDemotion(leadership: Leadership, marker: Omit<Handover, 'modRevision'>): Promise<boolean>;
  clearFailover(leadership: Leadership, modRevision: number): Promise<boolean>;
  /**
   * Replaces `/sync`, or deletes it if `content` is null. The write is never skipped. False if this member no longer
   * leads or the key no longer has `modRevision` (0 for an absent key).
   */
  writeSync(
    leadership: Leadership,
    content: SyncContent | null,
    modRevision: number,
  ): Promise<boolean>;
  /**
   * Writes an operator's request to the failover key. False if another request is in progress. A request that is only
   * scheduled is replaced (field D71).
   */
  writeFailover(request: NewFailover): Promise<boolean>;
  /** Withdraws the request with this mod_revision. False if the key has changed. */
  deleteFailover(modRevision: number): Promise<boolean>;
  /** Replaces `/config`. False if the key no longer has `modRevision` (0 for an absent key). */
  replaceConfig(
    config: Readonly<Record<string, unknown>>,
    modRevision: number,
    author?: ConfigAuthor,
  ): Promise<boolean>;
  /** Calls `onHint` when a change is worth an early HA cycle. See {@link KeyValueStore.watch}. */
  watch(onHint: (why: string) => void): { stop(): void };
  close(): void;
}

export interface RenewOptions {
  readonly timeoutMs: number;
  /** The fencing deadline has passed, so the keep-alive is sent only after etcd has answered a read. */
  readonly lapsed?: boolean;
}
