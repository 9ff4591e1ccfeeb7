/**
 * The logical slots that consumers create. With `tenure.keep_logical_slots`, the primary lists them in `/status`, and
 * the standbys copy them like entries of `slots`.
 *
 * The consumers still own these slots, so the primary neither creates nor drops one. It only notes that it has listed
 * the slot. It sets no `SlotMark`, because any release would drop a marked slot that `slots` does not name.
 */
import type { KeptSlot, Settings } from '../model/settings.ts';

/**
 * The slot for the initial copy of a table, named with the OIDs of the subscription and the table. It is inactive while
 * the rows are copied. If it is lost before all rows have arrived, the subscriber starts the copy again. If it is lost
 * later, nothing replaces it.
 */
export const TABLE_SYNC = /^pg_(\d+)_sync_(\d+)/;
/** The name of the slot, the publication and the subscription of `tenurectl import`. */
export const IMPORT_NAME = /^tenure_import_[\da-f]{12}$/;
/** The slot from which the source of a reversible import follows the cluster. Unlike the two above, it is kept. */
export const REVERSE_NAME = /^tenure_reverse_[\da-f]{12}$/;

/**
 * False for a slot that exists only during an initial copy or an import. It is not worth restarting every standby to
 * copy it.
 */
export function isLasting(name: string): boolean {
  return !TABLE_SYNC.test(name) && !IMPORT_NAME.test(name);
}

/** The logical entries of `slots`, and the consumers' slots that the primary has listed. */
export function keptSlots({ logicalSlots = [], consumerSlots = [] }: Settings): KeptSlot[] {
  const others = consumerSlots.filter((name) => !logicalSlots.some((slot) => slot.name === name));
  return [...logicalSlots, ...others.map((name) => ({ name }))];
}
