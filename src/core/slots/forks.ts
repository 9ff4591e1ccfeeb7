/**
 * Finds the logical slots whose consumers may have read WAL that a promotion abandons. Such a consumer resumes at its
 * own LSN, and PostgreSQL skips the new timeline's commits below it without an error.
 */
import { requestedFailover } from '../election/requested-candidate.ts';
import type { SlotFacts, SqlFacts } from '../model/model.ts';
import { slotName } from '../model/names.ts';
import { standbyLsn } from '../model/wal-position.ts';
import type { Situation } from '../situation.ts';
import { activeSync, isSynchronous } from '../sync/eligibility.ts';
import { keptSlots } from './consumer-slots.ts';

/** The changes to {@link SlotFacts.forkLsn} before a promotion, by slot name. Null removes the record. */
export function forkChanges(situation: Situation, sql: SqlFacts): Record<string, number | null> {
  const { observation, cluster } = situation;
  const configured = keptSlots(observation.settings).map(({ name }) => name);
  const published = new Map(Object.entries(cluster.status.logical?.forks ?? {}));
  const changes = sql.slots
    .filter(({ type, temporary }) => type === 'logical' && !temporary)
    .filter(({ name, mark, failover }) => mark || failover || configured.includes(name))
    .flatMap((slot) => {
      // This member's own record counts only if it was the last to be elected. Otherwise another primary may have
      // cleared it since.
      const own = cluster.elected?.name === observation.name ? slot.forkLsn : undefined;
      const forks = [own, published.get(slot.name), newFork(situation, sql, slot)].filter(
        (lsn) => lsn !== undefined,
      );
      const first = forks.length === 0 ? undefined : Math.min(...forks);
      return first === slot.forkLsn ? [] : [[slot.name, first ?? null] as const];
    });
  return Object.fromEntries(changes);
}

/** The LSN at which this promotion abandons WAL that the consumer may have read. Undefined: it cannot have read any. */
function newFork(situation: Situation, sql: SqlFacts, slot: SlotFacts): number | undefined {
  const end = standbyLsn(sql);
  // The slot's own position is beyond this member's WAL, so it skips commits wherever its consumer resumes. 0 records
  // that.
  if ((slot.confirmedLsn ?? 0) > end) return 0;
  return hasAllWal(situation, sql, slot) || consumerWaited(situation, slot, end) ? undefined : end;
}

/**
 * Whether this member has all WAL that was ever written: it was the last primary, or has that one's shutdown
 * checkpoint.
 */
function hasAllWal({ observation, cluster }: Situation, sql: SqlFacts, slot: SlotFacts): boolean {
  const { floor, status, timelines } = cluster;
  const timeline = sql.timeline ?? 0;
  // The highest timeline that another member has reserved for its promotion.
  const [lastOfOthers = 0] =
    timelines?.claims.findLast(([, name]) => name !== observation.name) ?? [];
  if (lastOfOthers > timeline) return false;
  const led = status.logical
    ? status.logical.primary === observation.name
    : slot.mark === 'original';
  if (led && lastOfOthers < timeline && (status.optime ?? 0) <= standbyLsn(sql)) return true;
  if (floor?.floorLsn == null || floor.timeline !== timeline) return false;
  // A later `/status` shows that the primary was started again.
  return standbyLsn(sql) >= floor.floorLsn && floor.modRevision >= (status.modRevision ?? 0);
}

/** Whether synchronized_standby_slots has kept the consumer from reading WAL that this member lacks. */
function consumerWaited(
  { observation, cluster }: Situation,
  slot: SlotFacts,
  end: number,
): boolean {
  const { name, settings } = observation;
  const { logical } = cluster.status;
  if (!logical?.failoverSlots.includes(slot.name)) return false;
  if (!logical.synchronous) return end >= (logical.standbySlots[slotName(name)] ?? Infinity);
  const sync = activeSync({ settings, cluster });
  if (sync === null || sync.standbys.length === 0) return false;
  // Only a manual failover can promote a member that lacks acknowledged commits.
  return requestedFailover(cluster) === null || (isSynchronous(name, cluster) && sync.quorum === 0);
}
