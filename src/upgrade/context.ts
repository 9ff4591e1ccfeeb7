/** What a member's part in an upgrade needs from the daemon. */
import type { ClusterView, PeerFacts } from '../core/model/model.ts';
import type { MemberContext } from '../replacement/context.ts';
import type { ClusterStore } from '../store/cluster.ts';

export interface Context extends MemberContext {
  readonly store: Pick<
    ClusterStore,
    'read' | 'upgrade' | 'dropLeaderKey' | 'grantLease' | 'leaseRemaining'
  >;
  readonly askPeer: (member: ClusterView['members'][number]) => Promise<PeerFacts | undefined>;
  /** Resolves once this primary uses no outdated index, with the number of those that it has rebuilt for that. */
  readonly indexesWithdrawn: () => Promise<number>;
  readonly hasBackups: () => boolean;
  /** The daemon has saved WAL that it has yet to archive. */
  readonly hasUnarchivedWal: () => boolean;
  /** Why the backups would not work on that version, or null. */
  readonly whyNoBackups: (version: number) => Promise<string | null>;
}
