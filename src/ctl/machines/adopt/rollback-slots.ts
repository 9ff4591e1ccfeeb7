/** The primary's replication slots that would not survive a rollback. */

import type { Tree } from '../../../base/objects.ts';
import type { Config } from '../../../config/config.ts';
import { effectiveSettings } from '../../../config/effective.ts';
import { slotName } from '../../../core/model/names.ts';
import type { SlotRow } from '../../../core/slots/logical-plan.ts';
import { isIgnored, isRemoved } from '../../../core/slots/ownership.ts';
import type { Snapshot } from '../../../machines/cluster.ts';
import { localSql, remoteSql } from '../../../machines/postgres/sql.ts';
import type { Machine } from '../../../machines/settings.ts';

export type Slot = Pick<SlotRow, 'name' | 'type' | 'database' | 'plugin' | 'active'>;

/** @throws Error the leader cannot be asked. That is never read as a primary without slots (rule S4). */
export async function readSlots(
  machine: Machine,
  { registry }: Snapshot,
  leader: string,
): Promise<Slot[]> {
  const primary = registry.machines.find(({ name }) => name === leader);
  if (primary === undefined) throw new Error(`the leader ${leader} is no machine of this cluster`);
  const sql =
    primary.name === machine.name
      ? await localSql(machine)
      : await remoteSql(machine, primary.address, machine.ports.postgres);
  const rows = await sql(
    'SELECT slot_name, slot_type, database, plugin, active FROM pg_replication_slots WHERE NOT temporary',
  );
  return rows.map((row) => {
    const [name = '', type = '', database = null, plugin = null, active] = row.map(String);
    return { name, type, database, plugin, active: active === 'true' };
  });
}

interface Former {
  readonly product: string | undefined;
  readonly config: Config;
  /** Its dynamic configuration. */
  readonly stored: Tree;
}

/**
 * Pure. Patroni drops each slot that its configuration does not name, and the consumer's position with it. PostgreSQL
 * refuses to drop a slot that is in use, so only an inactive one is at risk. A logical slot also needs the former
 * `wal_level` to be logical, or PostgreSQL does not start again.
 */
export function slotProblems(
  slots: readonly Slot[],
  former: Former,
  { registry, view }: Snapshot,
): string[] {
  const { settings, server } = effectiveSettings(former.config, former.stored, {
    allMembersRunTenure: false,
  });
  const config = { kind: 'valid', values: former.stored, modRevision: 0 } as const;
  const dropsSlots = former.product === 'Patroni' && settings.useSlots;
  return slots.flatMap(({ name, type, database, plugin, active }) => {
    if (type === 'logical' && server.parameters.wal_level?.toLowerCase() !== 'logical')
      return `the former wal_level is not logical, so the slot ${name} would keep PostgreSQL from starting again; drop the slot, or set wal_level in the former store`;
    const isDropped =
      dropsSlots &&
      !active &&
      !registry.machines.some((one) => slotName(one.name) === name) &&
      isRemoved(name, { ...view, config }) &&
      !isIgnored({ name, type, database, plugin }, settings.ignoreSlots);
    return isDropped
      ? `Patroni would drop the slot ${name}; start its consumer, drop it, or add it to Patroni's slots`
      : [];
  });
}
