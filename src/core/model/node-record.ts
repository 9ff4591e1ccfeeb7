/** The safety record that a member persists for its next run: `node.record` in `state_dir`. */
import type { TimelineMemory } from './memory.ts';

type Optional<T> = { readonly [Key in keyof T]?: T[Key] | undefined };

export interface NodeRecord extends Optional<TimelineMemory> {
  readonly promotedHere: TimelineMemory['promotedHere'];
  readonly promotionAsked: TimelineMemory['promotionAsked'];
  readonly leaseId: string | null;
  /** The lease that the leader key was being moved to from `leaseId`. */
  readonly nextLeaseId?: string | null | undefined;
  /** The machine's boot id when the lease was recorded. */
  readonly leaseBoot?: string | undefined;
  readonly promise: PromiseRecord | null;
}

/** A failsafe promise as it is stored on disk. */
export interface PromiseRecord {
  readonly leader: string;
  /** When the promise ends, in ms since the machine booted. It is far ahead while the promise may still be extended. */
  readonly until: number;
  /** The full duration of the promise. The next run keeps the promise for this long at most, and after a reboot for exactly this long. */
  readonly forMs: number;
  /** The id of the boot that `until` counts from. */
  readonly boot: string;
}

/** Leases that the leader key may have been on when the previous run ended. */
export function formerLeases({
  leaseId,
  nextLeaseId = null,
}: Pick<NodeRecord, 'leaseId' | 'nextLeaseId'>): readonly string[] {
  return [leaseId, nextLeaseId].filter((id) => id !== null);
}
