/** Permanent logical replication slots, and what the HA loop asks their background worker to do. */
import type { Upstream } from './model.ts';
import type { KeptSlot, SlotMatcher } from './settings.ts';

export interface LogicalSlotsTask {
  /** `none`: a standby that keeps no copies. */
  readonly role: 'primary' | 'copies' | 'none';
  readonly slots: readonly KeptSlot[];
  /** Slots to look after whether or not they are configured: failover slots, and those with a fork. */
  readonly watched?: readonly string[];
  /** Every member can synchronize failover slots. */
  readonly createsFailover?: true;
  /** This standby has `replicatefrom`, so the daemon advances its copies of failover slots. */
  readonly mayCascade?: true;
  /** It streams from another standby, where PostgreSQL synchronizes no slot. */
  readonly cascades?: true;
  /** On the primary: the other members that run. */
  readonly others?: readonly Upstream[];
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
  /** Copies whose consumer has dropped its slot on the primary. They are dropped even if `ignore` matches them. */
  readonly leftovers?: readonly string[];
  /** False in pause and without etcd. */
  readonly mayDrop: boolean;
}

/** A member's settings while the cluster has failover slots. */
export interface FailoverSettings {
  /** sync_replication_slots and hot_standby_feedback, whenever the member is a standby. */
  readonly synchronize: boolean;
  readonly feedback: boolean;
  /** synchronized_standby_slots, besides the slots of synchronous standbys. */
  readonly standbySlots: readonly string[];
  /** Member names, since a shortened application_name does not give the slot's name. */
  readonly members: readonly string[];
}

export interface LogicalSlotsChange {
  /** Null removes the settings; absent keeps them. */
  readonly failover?: FailoverSettings | null;
  /** Before a promotion: new values of `SlotFacts.forkLsn`. */
  readonly forks?: Readonly<Record<string, number | null>>;
  /** Before a promotion: the primary's logical slots of which this member has no usable copy. */
  readonly lost?: readonly string[];
  /** Runs in the background. */
  readonly logical?: LogicalSlotsTask;
  /** Before a promotion: see `LogicalSlotsTask.leftovers`. */
  readonly leftovers?: readonly string[];
  /** Copies to drop before a promotion, each with the reason. */
  readonly discard?: Readonly<Record<string, string>>;
}
