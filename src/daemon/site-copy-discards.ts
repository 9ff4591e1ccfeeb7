/** Decides which of a member's copies the clone of a whole site deletes (rule S7). Pure. */
import type { Known } from '../core/model/known.ts';

export interface Former {
  readonly system: string;
  readonly version: number;
}

/** What the data directory holds. A known null: no complete cluster. */
export type PresentData = Known<Former | null>;

export interface Copies {
  readonly deleteFirst: boolean;
  readonly present: PresentData;
  /** An earlier attempt has left data beside the data directory. */
  readonly keeps: boolean;
  readonly hasOtherCopy: boolean;
}

export interface Discards {
  readonly present: 'move aside' | 'delete';
  readonly kept: 'leave' | 'delete';
}

/** Whether the data directory may hold this member's best copy. Only then is the room for keeping it measured. */
export function isWorthKeeping({ deleteFirst, present, keeps }: Copies): boolean {
  return !deleteFirst && (present.known ? present.value !== null : !keeps);
}

/**
 * A member has room for one copy beside its clone. A complete cluster in the data directory is newer than the kept data,
 * and takes their place. Data that cannot be read may be useless, so they never displace the kept ones, but they are kept
 * themselves if the member has nothing else. A copy that cannot be kept is deleted only while another running member has
 * one, or if the operator has said so.
 *
 * Both verdicts must come from the same observation. If a failed read condemned the present data, and a later one that
 * succeeds condemned the kept data, the member would be left with neither.
 * @param obstacle why the present data cannot stay beside the clone, or null
 */
export function discardsOf(
  copies: Copies,
  obstacle: string | null,
): Discards | { refusal: string } {
  const { deleteFirst, present, keeps, hasOtherCopy } = copies;
  const isDisplaced = deleteFirst || (present.known && present.value !== null);
  const kept = keeps && !isDisplaced ? 'leave' : 'delete';
  if (!isWorthKeeping(copies)) return { present: 'delete', kept };
  if (obstacle === null) return { present: 'move aside', kept };
  if (hasOtherCopy) return { present: 'delete', kept };
  return {
    refusal: `no other running member has a copy, and this one cannot be kept, because ${obstacle}. To leave the site without a copy until the clone has finished, run tenurectl rejoin-site --delete-first`,
  };
}

/**
 * Whether the end of the clone deletes what a major upgrade has kept for its rollback. Those data belong to the former
 * system, so they are useless once the member is known to hold another one.
 */
export function endsRollback(former: Former | null, present: PresentData): Known<boolean> {
  if (former === null) return { known: true, value: false };
  return present.known ? { known: true, value: present.value?.system !== former.system } : present;
}
