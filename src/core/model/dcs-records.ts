/** Types for what a member remembers of etcd across a restore or replacement. */
import type { SeenSync } from './cluster.ts';

/** `apiUrl` by name. */
export type Urls = Readonly<Record<string, string>>;

export interface LastLeader {
  readonly name: string;
  readonly leaseId: string | null;
  readonly tenure: boolean;
  /** mod_revision of the key when it was last seen, or of `tenure/elected`; 0: only presumed. */
  readonly modRevision: number;
  /** Its last record said that it lets writes go on without a lease: the cluster was paused. */
  readonly paused?: boolean;
  /** Of a Patroni, which claims none: the one that its record had as a primary. */
  readonly timeline?: number;
  /** As it was in force then, ms. */
  readonly ttlMs?: number;
}

export interface FormerMembers {
  readonly urls: Urls;
  /** Who led last, while its own key was there; null: nobody so far. */
  readonly leader: { readonly name: string; readonly apiUrl: string } | null;
  /** Whose keys were there when somebody last held the leader key, or until a moment before. */
  readonly led: Urls;
  /** Of the latter: when their keys were first seen to be gone, monotonic ms. */
  readonly missedAt: Readonly<Record<string, number>>;
  /** When the store could last be read, monotonic ms; null: never. */
  readonly readAt: number | null;
  /** Until then those are kept who were there before it could not. */
  readonly keptUntil: number;
}

/** What a peer says of the store. */
export interface PeerWord {
  /** So long it leads by a proven lease, or by promises of the others, ms; not there: it does not. */
  readonly leadsMs?: number | undefined;
  /** Its server takes writes, or is not proven to have stopped doing so. */
  readonly mayWrite?: boolean | undefined;
  /** Whom it has promised that it may go on leading without the store (contract 5.4). */
  readonly promisedTo?: string | undefined;
  /** So long ago it last read the store, ms. */
  readonly readMs?: number | undefined;
  /** Newest timeline that it has seen claimed. */
  readonly claimed?: number | undefined;
  /** `/sync` as it last saw it; not there: none. */
  readonly sync?: SeenSync | undefined;
  /** Who holds the leader key as far as it knows. */
  readonly holder?: string | undefined;
  /** So long ago, in ms, it saw another store take the place of the one before, in which `leader` led; not there: never. */
  readonly newStore?: { readonly ms: number; readonly leader: string | null } | undefined;
}

export interface Told {
  readonly name: string;
  /** When it last said so, monotonic ms. */
  readonly at: number;
  readonly told: PeerWord;
}

/** The data here part from a leader's on a timeline of the same number, or on one whose number a leader may yet take. */
export interface Parted {
  readonly timeline: number;
  /** How that showed. */
  readonly why: string;
  /** Nobody was elected for that timeline. */
  readonly stray?: true | undefined;
}

/** Who was elected for a timeline. */
export interface TimelineOwner {
  readonly timeline: number;
  readonly leader: string;
}
