/** What a member's part in an upgrade needs from the daemon. */
import type { ClusterView, PeerFacts, RequestAnswer } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import type { Parts } from '../postgres/parts.ts';
import type { Postgres } from '../postgres/postgres.ts';
import type { NodeState } from '../state/state.ts';
import type { ClusterStore } from '../store/cluster.ts';

/** The part that a restore in place needs too. */
export interface MemberContext {
  readonly name: string;
  readonly parts: Parts;
  readonly postgres: Pick<Postgres, 'stop'>;
  readonly nodeState: NodeState;
  readonly settings: () => Settings;
  /** Cancels the running job, and resolves when it has ended. */
  readonly endJob: () => Promise<void>;
  /** Observes PostgreSQL again, for the status and the fence. */
  readonly observe: () => Promise<void>;
  /** This member has promised a leader in failsafe mode not to replace it. */
  readonly hasFailsafePromise: () => boolean;
  /** Null allows a clone again. */
  readonly holdClone: (why: string | null) => void;
  /**
   * Stops the primary as `POST /restart` does, with poolers paused and all WAL archived, and starts it again unless
   * `whileStopped` returns true. That is not called if the restart is refused or the stop fails.
   */
  readonly stopPrimary: (whileStopped: () => Promise<boolean>) => Promise<RequestAnswer>;
  readonly wakeLoop: () => void;
  readonly hasPoolers: () => boolean;
}

export interface Context extends MemberContext {
  readonly store: Pick<
    ClusterStore,
    'read' | 'upgrade' | 'dropLeaderKey' | 'grantLease' | 'leaseRemaining'
  >;
  readonly askPeer: (member: ClusterView['members'][number]) => Promise<PeerFacts | undefined>;
  readonly hasBackups: () => boolean;
  /** The daemon has saved WAL that it has yet to archive. */
  readonly hasUnarchivedWal: () => boolean;
  /** Why the backups would not work on that version, or null. */
  readonly whyNoBackups: (version: number) => Promise<string | null>;
}
