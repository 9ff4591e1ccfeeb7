/** Warns about inactive user-created replication slots that retain much WAL. */
import type { ClusterView } from '../model/cluster.ts';
import { formatLsn } from '../model/lsn.ts';
import type { SqlFacts } from '../model/model.ts';
import { slotName } from '../model/names.ts';
import { isLasting } from './consumer-slots.ts';

/** A slot that retains less is harmless, and its consumer may be about to return. */
export const IDLE_SLOT_BYTES = 1024 ** 3;

/** Returns one warning per slot, whose text is stable while the slot is idle. Member slots are managed and excluded. */
export function idleSlots(
  { slots, currentLsn, replayLsn }: SqlFacts,
  { members, status }: Pick<ClusterView, 'members' | 'status'>,
): readonly string[] {
  const end = currentLsn ?? replayLsn ?? 0;
  const keeping = slots.filter(({ restartLsn }) => end - (restartLsn ?? end) >= IDLE_SLOT_BYTES);
  if (keeping.length === 0) return [];
  const ours = new Set([...members.map(({ name }) => slotName(name)), ...status.retainSlots]);
  return keeping.flatMap(({ name, active, restartLsn, lost, mark, confirmedLsn, failover }) => {
    const idle = !active && restartLsn !== null && lost !== true && !ours.has(name);
    // A standby's copy of a logical slot is never active. While it keeps up with the primary's slot, only the primary
    // warns.
    const behind = (status.slots[name] ?? end) - (confirmedLsn ?? 0);
    const isCopy = mark === 'safe' || (failover && currentLsn === null);
    if (!idle || (isCopy && behind < IDLE_SLOT_BYTES)) return [];
    const remedy = isLasting(name)
      ? `if it is no longer needed on this server, drop it (SELECT pg_drop_replication_slot('${name}'))`
      : 'an initial copy may still be using it; see tenurectl doctor';
    return [
      `inactive replication slot ${name} retains more than 1 GB of WAL (from ${formatLsn(restartLsn)}) and can fill the disk; ${remedy}`,
    ];
  });
}
