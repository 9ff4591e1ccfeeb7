/** The primary's replication slots that would not survive a rollback. */
import { effectiveSettings } from '../../../config/effective.ts';
import type { Tree } from '../../../config/merge.ts';
import { slotName } from '../../../core/model/names.ts';
import { isIgnored, isRemoved } from '../../../core/slots/ownership.ts';
import type { FormerDaemon } from '../../../machines/adoption/former.ts';
import type { Snapshot } from '../../../machines/cluster.ts';
import { localSql, remoteSql } from '../../../machines/postgres/sql.ts';
import type { Machine } from '../../../machines/settings.ts';

/** Patroni drops the slots that its configuration does not name. With a logical slot, PostgreSQL needs its wal_level. */
export async function slotProblems(
  machine: Machine,
  former: FormerDaemon,
  { registry, view }: Snapshot,
  leader: string,
  stored: Tree,
): Promise<string[]> {
  const primary = registry.machines.find(({ name }) => name === leader);
  if (primary === undefined) return [];
  const { settings, server } = effectiveSettings(former.config, stored, {
    allMembersRunTenure: false,
  });
  const sql =
    primary.name === machine.name
      ? await localSql(machine)
      : await remoteSql(machine, primary.address, machine.ports.postgres);
  const rows = await sql(
    'SELECT slot_name, slot_type, database, plugin, active FROM pg_replication_slots WHERE NOT temporary',
  );
  const config = { kind: 'valid', values: stored, modRevision: 0 } as const;
  const dropsSlots = machine.cluster.former?.product === 'Patroni' && settings.useSlots;
  return rows.flatMap((row) => {
    const [name = '', type = '', database = null, plugin = null, active] = row.map(String);
    if (type === 'logical' && server.parameters.wal_level?.toLowerCase() !== 'logical')
      return `the former wal_level is not logical, so the slot ${name} would keep PostgreSQL from starting again; drop the slot, or set wal_level in the former store`;
    const isDropped =
      dropsSlots &&
      active !== 'true' &&
      !registry.machines.some((one) => slotName(one.name) === name) &&
      isRemoved(name, { ...view, config }) &&
      !isIgnored({ name, type, database, plugin }, settings.ignoreSlots);
    return isDropped
      ? `Patroni would drop the slot ${name}; start its consumer, drop it, or add it to Patroni's slots`
      : [];
  });
}
