/** What a major upgrade and a restore in place both need from the daemon. */
import type { RequestAnswer } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import type { Parts } from '../postgres/parts.ts';
import type { Postgres } from '../postgres/postgres.ts';
import type { NodeState } from '../state/state.ts';

export interface MemberContext {
  readonly name: string;
  readonly parts: Parts;
  /** Aborted when the daemon ends. */
  readonly closed: AbortSignal;
  readonly postgres: Pick<Postgres, 'stop'>;
  readonly nodeState: NodeState;
  readonly settings: () => Settings;
  /** Cancels the running job, and resolves when it has ended. */
  readonly endJob: () => Promise<void>;
  /** Observes PostgreSQL again, for the status and the fence. */
  readonly observe: () => Promise<void>;
  /** This member has promised a leader in failsafe mode not to replace it. */
  readonly hasFailsafePromise: () => boolean;
  /** Null allows a clone again. Meanwhile the member has no replication slot, unless `needsWal`. */
  readonly holdClone: (why: string | null, needsWal?: boolean) => void;
  /**
   * Stops the primary as `POST /restart` does, with poolers paused and all WAL archived, and starts it again unless
   * `whileStopped` returns true. That is not called if the restart is refused or the stop fails.
   */
  readonly stopPrimary: (whileStopped: () => Promise<boolean>) => Promise<RequestAnswer>;
  readonly wakeLoop: () => void;
  readonly hasPoolers: () => boolean;
}
