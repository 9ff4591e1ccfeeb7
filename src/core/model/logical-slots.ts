/** Permanent logical replication slots, and what the HA loop asks their background worker to do. */
import type { Upstream } from './model.ts';
import type { LogicalSlot, SlotMatcher } from './settings.ts';

export interface LogicalSlotsTask {
  /** `none`: a standby that keeps no copies. */
  readonly role: 'primary' | 'copies' | 'none';
  readonly slots: readonly LogicalSlot[];
  /** LSNs that the leader published. A slot that is named here has existed. */
  readonly published: Readonly<Record<string, number>>;
  /** `published` comes from the leader itself, in failsafe mode, and names only slots that it has. */
  readonly direct?: true;
  /** Null: the primary is this member, or is unknown. */
  readonly primary: Upstream | null;
  /** On the primary: the members to ask for a slot of the same name before one is created. */
  readonly standbys?: readonly Upstream[];
  /** The physical slot on the primary that carries this standby's hot_standby_feedback. */
  readonly feedbackSlot: string | null;
  /** Logical slots to drop, unless `ignore` matches them. */
  readonly unwanted: readonly string[];
  readonly ignore: readonly SlotMatcher[];
  /** False in pause and without etcd. */
  readonly mayDrop: boolean;
}

export interface LogicalSlotsChange {
  /** Runs in the background. */
  readonly logical?: LogicalSlotsTask;
  /** Copies to drop before a promotion, each with the reason. */
  readonly discard?: Readonly<Record<string, string>>;
}
