/** What the HA loop needs from `state_dir`. The simulator implements the same interfaces. */

import type { Memory } from '../core/model/memory.ts';
import type { Decision, Observation } from '../core/model/model.ts';
import type { NodeRecord, PromiseRecord } from '../core/model/node-record.ts';

/** The replication slots of this server that are, or were, permanent slots of the configuration. */
export interface ConfiguredSlots {
  /** Updates and returns the slot names, without waiting for the disk. */
  track(
    seen: Pick<Observation, 'cluster' | 'postgres'>,
    configured: readonly string[],
  ): readonly string[];
  /** Stops tracking dropped slots, so that a slot created by hand under the same name is left alone. */
  forget(dropped: readonly string[]): void;
}

/** The node's safety record and its transitions. */
export interface NodeState {
  readonly node: NodeRecord;
  /** If this is absent, slots that are removed from the configuration are not dropped. */
  readonly slots?: ConfiguredSlots;
  /** The id of the machine's current boot. */
  readonly boot: string;
  /**
   * Records a promotion durably before it begins.
   * @param postmaster the process that will be asked to promote; if absent, the recorded one stays
   * @param limitMs a longer timeout for a job, which can wait longer than the HA loop
   * @throws if the record cannot be written
   */
  promoting(
    timeline: number,
    postmaster?: Memory['promotionAsked'],
    limitMs?: number,
  ): Promise<void>;
  /** Records that the promotion was never requested, so it is not pending and `timeline` is still unused. */
  promotionNotRequested(timeline: number): Promise<void>;
  /** Records that the promotion of `postmaster` has completed and is no longer pending. */
  promoted(postmaster: NonNullable<Memory['promotionAsked']>): Promise<void>;
  recordLease(leaseId: string | null): Promise<void>;
  /** Records both leases before the leader key moves, as the next run may find it on either. Never rejects. */
  recordLeaseMove(from: string | null, to: string): Promise<void>;
  forgetPromotions(): Promise<void>;
  /**
   * Records the member elected for the local timeline (`owner`), the latest timeline reservation (`claim`),
   * and whether the local data have diverged from the leader's (`parted`).
   */
  recordTimelineOwner(elected: Pick<Memory, 'owner' | 'claim' | 'parted'>): Promise<void>;
  /**
   * Records the member that replaced this node as primary. Null once the local data have been in use again.
   */
  recordSuccessor(by: Memory['succeeded']): Promise<void>;
  /**
   * Records a failsafe promise durably, or removes it. It waits for the disk without a time limit.
   * @throws if it cannot be written
   */
  recordFailsafePromise(promise: PromiseRecord | null): Promise<void>;
}

export interface DecisionEntry {
  /** ISO 8601. */
  readonly at: string;
  readonly decision: Decision;
  readonly observation: Observation;
}

export interface DecisionLog {
  /** Never waits for the disk, and never throws. */
  append(entry: DecisionEntry): void;
}
