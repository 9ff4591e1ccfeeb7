/** What a member's part in a restore in place needs from the daemon. */
import type { Config } from '../config/config.ts';
import type { ReuseData } from '../postgres/provision/clone.ts';
import type { MemberContext } from '../replacement/context.ts';
import type { ClusterStore } from '../store/cluster.ts';

export interface Context extends MemberContext {
  readonly store: Pick<ClusterStore, 'read' | 'restore' | 'dropLeaderKey' | 'leaseRemaining'>;
  /** With the effective `tenure.backup`. */
  readonly config: () => Config;
  readonly holdsLeaderKey: () => boolean;
  /** While true, the loss of the present leader key is not logged as a fault. */
  readonly expectRestore: (expected: boolean) => void;
  readonly answers: (apiUrl: string) => Promise<boolean>;
  /** Resolves when the poolers that this daemon has paused are resumed. */
  readonly awaitPoolers: () => Promise<void>;
  /** Copies the stopped server's unarchived WAL to the spool. */
  readonly saveUnarchivedWal: () => Promise<void>;
  /** Called when the copy has been recovered from this backup. */
  readonly onRestored: (label: string) => void;
  readonly requireBasebackup: (required: boolean) => void;
  readonly beforeClone: (reuse: ReuseData) => void;
}
