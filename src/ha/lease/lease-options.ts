/** What the lease keeper is given, and whom it tells. */
import type { Clock } from '../../base/clock.ts';
import type { Measures } from '../../base/measures.ts';
import type { Store } from '../../store/store.ts';

/** The leader key as it was seen, on a lease of this node's earlier life. */
export interface FormerKey {
  readonly leaseId: string | null;
  readonly modRevision: number;
}

export interface LeaseKeeperOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly name: string;
  readonly log: (level: 'info' | 'warning' | 'error', text: string) => void;
  /** Something that decisions depend on has changed. */
  readonly onChange: (why: string) => void;
  /** The deadline has moved (monotonic ms): by proof, or to give a primary found running its time. */
  readonly onDeadline: (deadline: number, ttlMs: number, proven: boolean) => void;
  /** False: the node is not healthy enough to keep the lease (rule F2). */
  readonly healthy: () => boolean;
  /** A leader's renewal has failed: from here on other proof has to be looked for (contract 5.4). */
  readonly onMissed: () => void;
  readonly measures?: Pick<Measures, 'renewals'>;
  /** The leader key is about to be moved from one lease to another: should this life end now, it is on either. */
  readonly onMove: (from: string | null, to: string) => void;
  /** Leadership is proven again, or over. */
  readonly onSettled: () => void;
}
