/**
 * The logical slots that consumers create. With `tenure.keep_logical_slots` the primary lists them in `/status`, and
 * the standbys copy them like entries of `slots`. They stay the consumers' own: the primary neither creates nor drops
 * one, and gives it no mark, so that no release takes it for a removed entry. It only notes that it has listed it.
 */
import type { KeptSlot, Settings } from '../model/settings.ts';

/**
 * The slot for the initial copy of a table, with the OIDs of the subscription and the table. It is inactive while the
 * rows are copied. The subscriber replaces a missing one only by starting again before it has all rows.
 */
export const TABLE_SYNC = /^pg_(\d+)_sync_(\d+)/;
/** The name of the slot, the publication and the subscription of `tenurectl import`. */
export const IMPORT_NAME = /^tenure_import_[\da-f]{12}$/;
/** The slot from which the source of a reversible import follows the cluster. It lasts. */
export const REVERSE_NAME = /^tenure_reverse_[\da-f]{12}$/;

/** False for a slot that serves one copy of the data, and is not worth a restart of every standby. */
export function isLasting(name: string): boolean {
  return !TABLE_SYNC.test(name) && !IMPORT_NAME.test(name);
}

/** The logical entries of `slots`, and the consumers' slots that the primary has listed. */
export function keptSlots({ logicalSlots = [], consumerSlots = [] }: Settings): KeptSlot[] {
  const others = consumerSlots.filter((name) => !logicalSlots.some((slot) => slot.name === name));
  return [...logicalSlots, ...others.map((name) => ({ name }))];
}
