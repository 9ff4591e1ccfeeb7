/** Types for what a member remembers of etcd across a restore or replacement. */
import type { SeenSync } from './cluster.ts';
import type { Upstream } from './upstream.ts';

/** `apiUrl` by name. */
export type Urls = Readonly<Record<string, string>>;

export interface LastLeader {
  readonly name: string;
  readonly leaseId: string | null;
  /** The leader runs Tenure rather than Patroni. */
  readonly tenure: boolean;
  /** The last seen mod_revision of the leader key or of `tenure/elected`; 0 if inferred from a member key. */
  readonly modRevision: number;
  /** The leader's last member key had `pause` set, so it may accept writes without a lease. */
  readonly paused?: boolean;
  /** For a Patroni leader, which reserves no timeline: the timeline that it published as the primary. */
  readonly timeline?: number;
  /** The longest TTL that the leader's lease may have been granted with. */
  readonly ttlMs?: number;
}

/** The last leader's PostgreSQL, which outlives the lease if its daemon is stopped in a pause. */
export interface LastPrimary {
  /** The last leader; null if it is unknown. */
  readonly name: string | null;
  /** Null: its address is unknown. */
  readonly server: Upstream | null;
  /** Its member key has shown that it is not paused, and the cluster has not been paused since. */
  readonly isFenced: boolean;
  /** When it last answered as a primary while the leader key was free; null if it has not. */
  readonly answeredAt: number | null;
}

export interface FormerMembers {
  readonly urls: Urls;
  /** The last leader whose REST address is known; null if there has been none. */
  readonly leader: { readonly name: string; readonly apiUrl: string } | null;
  /** The members that had keys when the leader key was last held, or shortly before. */
  readonly led: Urls;
  /** For members in `led`: when their keys were first seen to be gone. */
  readonly missedAt: Readonly<Record<string, number>>;
  /** When etcd was last read successfully; null if never. */
  readonly readAt: number | null;
  /** After an etcd outage, `urls` keeps the members from before the outage until this time. */
  readonly keptUntil: number;
}

/** A peer report: what another member's daemon says, over REST, about its leadership and its view of etcd. */
export interface PeerReport {
  /** How much longer the peer leads by a confirmed lease or in failsafe mode. Absent if it does not lead. */
  readonly leadsMs?: number | undefined;
  /** The peer's PostgreSQL accepts writes, or is not known to have stopped. */
  readonly mayWrite?: boolean | undefined;
  /** The leader to which the peer has given a failsafe promise. */
  readonly promisedTo?: string | undefined;
  /** How long ago the peer last read etcd. */
  readonly readMs?: number | undefined;
  /** The newest timeline reservation that the peer has seen. */
  readonly claimed?: number | undefined;
  /** `/sync` as the peer last read it. Absent if it has seen none. */
  readonly sync?: SeenSync | undefined;
  /** For how long the peer has not known whether its WAL is whole. Absent: it knows, or its version does not report this. */
  readonly unverifiedMs?: number | undefined;
  /** Set while the peer cannot say where its WAL ends. `recovering`: its PostgreSQL is working towards that. */
  readonly walEnd?: 'recovering' | 'unknown' | undefined;
  /** The holder of the leader key, as far as the peer knows. */
  readonly holder?: string | undefined;
  /** Set if the peer saw etcd restored or replaced: how long ago, and which member led before that. */
  readonly newStore?: { readonly ms: number; readonly leader: string | null } | undefined;
}

/** A peer report that is kept after the peer stops answering. */
export interface RememberedPeerReport {
  readonly name: string;
  /** When the peer last sent the report. */
  readonly at: number;
  readonly told: PeerReport;
}

/**
 * The local WAL has diverged from a leader's under the same timeline number, or under a number that a leader may still
 * reserve. Timeline histories cannot show this, so the member must remember it.
 */
export interface TimelineDivergence {
  readonly timeline: number;
  /** How the divergence was detected. */
  readonly why: string;
  /** The timeline comes from a manual promotion, without an election. */
  readonly stray?: true | undefined;
  /** The standby has replayed records that its primary lacks. The walreceiver may since have overwritten them in pg_wal. */
  readonly replayed?: true | undefined;
}

/** The member that was elected for a timeline. */
export interface TimelineOwner {
  readonly timeline: number;
  readonly leader: string;
}
