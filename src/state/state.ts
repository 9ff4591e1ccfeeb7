/** What the HA loop needs from `state_dir`. The simulator implements the same interfaces. */

import type { Memory } from '../core/model/memory.ts';
import type { Decision, Observation } from '../core/model/model.ts';
import type { NodeRecord, PromiseRecord } from '../core/model/node-record.ts';

/** The replication slots of this server that are, or were, permanent slots of the configuration. */
export interface ConfiguredSlots {
  /** Updates and returns their names; waits for nothing. */
  track(
    seen: Pick<Observation, 'cluster' | 'postgres'>,
    configured: readonly string[],
  ): readonly string[];
  /** A slot that somebody creates later under one of these names is that person's own. */
  forget(dropped: readonly string[]): void;
}

/** The node's safety record and its transitions. */
export interface NodeState {
  readonly node: NodeRecord;
  /** Absent: slots that are removed from the configuration stay. */
  readonly slots?: ConfiguredSlots;
  /** Which start of the machine this is. */
  readonly boot: string;
  /**
   * On disk before a promotion is begun; `postmaster` is whom it is asked of, absent: as before.
   * @param limitMs for a job, which can wait longer for the disk than the HA loop
   * @throws when it cannot be written
   */
  promoting(
    timeline: number,
    postmaster?: Memory['promotionAsked'],
    limitMs?: number,
  ): Promise<void>;
  /** The promotion to `timeline` was not asked for after all: it cannot come, nor has it used the number up. */
  notAsked(timeline: number): Promise<void>;
  /** The promotion that `postmaster` was asked for has come about: nothing of it is pending any more. */
  promoted(postmaster: NonNullable<Memory['promotionAsked']>): Promise<void>;
  leading(leaseId: string | null): Promise<void>;
  /**
   * The leader key is about to be moved from one lease to the other: the next life may find it on either. Waits for
   * nothing: a disk that is slow must not keep the lease from being proven.
   */
  moving(from: string | null, to: string): void;
  forgetPromotions(): Promise<void>;
  /** Who was elected for the timeline that the data here are on, and who last; whether they part from a leader's. */
  follows(elected: Pick<Memory, 'owner' | 'claim' | 'parted'>): Promise<void>;
  /** Another member has taken the place of the primary whose data are here; null: they have been in use since. */
  succeeded(by: Memory['succeeded']): Promise<void>;
  /** On disk before a leader is told that it may go on (contract 5.4). @throws when it cannot be written */
  promised(promise: PromiseRecord): Promise<void>;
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
