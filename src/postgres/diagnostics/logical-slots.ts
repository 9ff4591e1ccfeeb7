/** The state of logical slots, and of what the consumers of failover slots wait for. */
import type { Upstream } from '../../core/model/model.ts';
import type { LogicalSlotFacts } from '../../protocol/diagnostics.ts';
import type { Parts } from '../parts.ts';
import { slotList } from '../replication/failover-settings.ts';
import { IS_USABLE, WAL_END } from '../replication/logical-queries.ts';
import { FORK_FILE, FORK_SQL, MARK_SQL } from '../replication/slot-files.ts';
import { refusedSyncLogin } from '../replication/slot-sync.ts';
import { SLOTS, slotFlag } from '../sql/lock-free-views.ts';
import type { Select } from './query.ts';

/** A standby that is behind and confirms nothing for this long holds consumers up. */
const STALL_MS = 1500;
const POLL_MS = 100;

const SQL = `SELECT pg_is_in_recovery() AS "inRecovery",
  coalesce(current_setting('synchronized_standby_slots', true), '') AS listed,
  (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'failover', ${slotFlag('failover')},
      'synced', ${slotFlag('synced')}, 'usable', ${IS_USABLE},
      'managed', ${MARK_SQL} IS NOT NULL, 'beyondWal', coalesce(confirmed_flush_lsn > ${WAL_END}, false),
      'plugin', plugin, 'database', (SELECT datname FROM pg_database WHERE oid = datoid),
      'forkFile', CASE WHEN ${FORK_SQL} IS NOT NULL
        THEN current_setting('data_directory') || '/pg_replslot/' || slot_name || '/${FORK_FILE}' END)), '[]')
    FROM ${SLOTS} s WHERE slot_type = 'logical') AS slots,
  (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'active', active, 'lsn', restart_lsn,
      'behind', CASE WHEN NOT pg_is_in_recovery() THEN restart_lsn < pg_current_wal_flush_lsn() END)), '[]')
    FROM ${SLOTS} WHERE slot_type = 'physical') AS physical`;

interface Answer extends Pick<LogicalSlotFacts, 'slots' | 'inRecovery'> {
  readonly listed: string;
  readonly physical: readonly {
    readonly name: string;
    readonly active: boolean;
    readonly lsn: string | null;
    readonly behind: boolean | null;
  }[];
}

export async function readLogicalSlots(
  parts: Parts,
  select: Select,
  others: readonly Upstream[],
): Promise<LogicalSlotFacts> {
  const answer = await select<Answer>(SQL);
  const { slots, inRecovery } = answer;
  const hasConsumers = !inRecovery && slots.some(({ failover }) => failover);
  const logins = (parts.configuration.failover?.synchronize ? others : []).map(async (other) => {
    const error = await refusedSyncLogin(parts, other);
    return error === null ? [] : [{ target: other.name, error }];
  });
  const [awaited, refused] = await Promise.all([
    hasConsumers ? awaitedSlots(parts, select, answer) : [],
    Promise.all(logins),
  ]);
  return { inRecovery, slots, awaited, refusedLogins: refused.flat() };
}

async function awaitedSlots(
  { clock }: Parts,
  select: Select,
  { listed, physical }: Answer,
): Promise<LogicalSlotFacts['awaited']> {
  const names = slotList(listed);
  const deadline = clock.now() + STALL_MS;
  let stalled = physical.filter(
    ({ name, active, behind }) => names.includes(name) && active && behind,
  );
  while (stalled.length > 0 && clock.now() < deadline) {
    await clock.wait(POLL_MS);
    const now = (await select<Answer>(SQL)).physical;
    stalled = stalled.filter(({ name, lsn }) =>
      now.some((one) => one.name === name && one.lsn === lsn),
    );
  }
  return names.flatMap((name) => {
    const slot = physical.find((one) => one.name === name);
    if (slot === undefined) return { name, state: 'missing' };
    if (!slot.active) return { name, state: 'inactive' };
    return stalled.includes(slot) ? { name, state: 'not advancing' } : [];
  });
}
