/** Which permanent logical slots a member keeps, and which copies must not survive its promotion. */

import type { LogicalSlotsTask } from '../model/logical-slots.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Observation, SlotFacts, SqlFacts } from '../model/model.ts';
import { slotName } from '../model/names.ts';
import type { Settings } from '../model/settings.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { memberNamed, type Situation, upstreamOf } from '../situation.ts';
import { DETECTS_CONFLICTS, NOT_VERIFIED } from './logical-plan.ts';
import { isRemoved, keepsLeaderSlots } from './ownership.ts';

const ANSWERS_SOON = ['running', 'starting', 'restarting'];

/** Whether this member, as a standby, keeps copies of the logical slots. */
export function keepsCopies(settings: Settings): boolean {
  const { useSlots, standbyCluster, tags } = settings;
  return useSlots && !standbyCluster && keepsLeaderSlots(settings) && !tags.nostream;
}

/** Null: no logical slot is configured or to be dropped. */
export function logicalTask(situation: Situation, sql: SqlFacts): LogicalSlotsTask | null {
  const { observation, cluster, otherLeader } = situation;
  const { logicalSlots: slots = [], ignoreSlots: ignore, paused } = observation.settings;
  if (slots.length === 0 && sql.slots.every(({ type }) => type === 'physical')) return null;
  const feedbackSlot = feedbackSlotOf(situation, sql);
  const standbyRole =
    keepsCopies(observation.settings) && feedbackSlot !== null ? 'copies' : 'none';
  const role = sql.inRecovery ? standbyRole : 'primary';
  const isUnwanted = ({ name, type, active, mark }: SlotFacts): boolean => {
    if (type !== 'logical' || active || !(mark || observation.settings.dropUnknownSlots))
      return false;
    return slots.some((slot) => slot.name === name) ? role === 'none' : isRemoved(name, cluster);
  };
  const unwanted = sql.slots.filter(isUnwanted).map(({ name }) => name);
  if (unwanted.length === 0 && (slots.length === 0 || role === 'none')) return null;
  const primary =
    otherLeader && !observation.settings.standbyCluster ? upstreamOf(otherLeader) : null;
  const published = cluster.status.slots;
  // On the first timeline no leader change can have lost a slot.
  const asks = role === 'primary' && sql.timeline !== 1;
  const standbys = cluster.members
    .filter(({ name, state }) => asks && name !== observation.name && ANSWERS_SOON.includes(state))
    .flatMap((member) => upstreamOf(member) ?? []);
  const mayDrop = !paused;
  return { role, slots, published, primary, standbys, feedbackSlot, unwanted, ignore, mayDrop };
}

/** Without etcd, copies only advance, to the LSNs that the leader sends in failsafe mode. */
export function failsafeTask({ settings, promise }: Observation): LogicalSlotsTask | null {
  const { logicalSlots: slots = [], ignoreSlots: ignore } = settings;
  if (promise === null || slots.length === 0 || !keepsCopies(settings)) return null;
  const nothingElse = { primary: null, feedbackSlot: null, unwanted: [], mayDrop: false };
  return { role: 'copies', slots, published: promise.slots, direct: true, ignore, ...nothingElse };
}

/** The slot of the member at the top of this standby's cascade. Null: a `nostream` member interrupts the feedback. */
function feedbackSlotOf(
  { observation, cluster, otherLeader }: Situation,
  sql: SqlFacts,
): string | null {
  const passed = [observation.name];
  let source = memberNamed(cluster, observation.settings.tags.replicatefrom ?? '');
  while (source?.state === 'running' && source.name !== otherLeader?.name) {
    if (source.tags.nostream) return null;
    if (passed.includes(source.name)) return slotName(observation.name);
    passed.push(source.name);
    source = memberNamed(cluster, source.tags.replicatefrom ?? '');
  }
  const leader = otherLeader && upstreamOf(otherLeader);
  const direct = sql.walReceiver?.host === leader?.host && sql.walReceiver?.port === leader?.port;
  return slotName(direct ? observation.name : (passed.at(-1) ?? observation.name));
}

/** Copies that would skip changes or decode them wrongly after a promotion, each with the reason. */
export function unsafeCopies(
  { observation, cluster }: Situation,
  sql: SqlFacts,
): Record<string, string> {
  const end = standbyLsn(sql);
  // A former primary's slot is a copy like any other once it has replayed another leader's WAL.
  const followed = cluster.timelines?.claims.some(
    ([timeline, name]) => timeline === sql.timeline && name !== observation.name,
  );
  const unsafe: Record<string, string> = {};
  for (const { name, mark, confirmedLsn } of sql.slots) {
    if (mark === undefined || (mark === 'original' && !followed)) continue;
    const confirmed = Math.max(confirmedLsn ?? 0, cluster.status.slots[name] ?? 0);
    const verified = mark === 'safe' && observation.settings.useSlots;
    if (confirmed > end)
      unsafe[name] =
        `its consumer has confirmed ${formatLsn(confirmed)}, but this member's WAL ends at ${formatLsn(end)}`;
    else if (!verified && sql.serverVersion < DETECTS_CONFLICTS) unsafe[name] = NOT_VERIFIED;
  }
  return unsafe;
}
