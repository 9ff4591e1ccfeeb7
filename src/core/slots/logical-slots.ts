/** Which permanent logical slots a member keeps, and which copies must not survive its promotion. */

import type { LogicalStatus } from '../model/cluster.ts';
import type { LogicalSlotsTask } from '../model/logical-slots.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Observation, SlotFacts, SqlFacts } from '../model/model.ts';
import { slotName } from '../model/names.ts';
import { isPeer } from '../model/release.ts';
import type { KeptSlot } from '../model/settings.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { memberNamed, type Situation, upstreamOf } from '../situation.ts';
import { isLasting, keptSlots } from './consumer-slots.ts';
import { failoverNames, streamsFromLeader } from './failover-slots.ts';
import { DETECTS_CONFLICTS, NOT_VERIFIED, OUTDATED } from './logical-plan.ts';
import { definitionIn } from './lost-slots.ts';
import { isRemoved, keepsCopies } from './ownership.ts';

const ANSWERS_SOON = ['running', 'starting', 'restarting'];

/** Null: no logical slot is configured or to be dropped. */
export function logicalTask(situation: Situation, sql: SqlFacts): LogicalSlotsTask | null {
  const { observation, cluster, otherLeader } = situation;
  const { ignoreSlots: ignore, paused, keepsConsumerSlots } = observation.settings;
  const slots = [...keptSlots(observation.settings), ...initialCopies(situation, sql)];
  const watched = watchedSlots(situation, sql);
  const count = slots.length + watched.length;
  if (count === 0 && sql.slots.every(({ type }) => type === 'physical')) return null;
  const feedbackSlot = feedbackSlotOf(situation, sql);
  const standbyRole =
    keepsCopies(observation.settings) && feedbackSlot !== null ? 'copies' : 'none';
  const role = sql.inRecovery ? standbyRole : 'primary';
  const isUnwanted = ({ name, type, active, mark }: SlotFacts): boolean => {
    if (type !== 'logical' || active || !(mark || observation.settings.dropUnknownSlots))
      return false;
    // The slot of an initial copy is inactive although it is in use.
    if (role === 'primary' && !mark && !isLasting(name)) return false;
    // A consumer's slot on the primary has no mark, or still that of a copy. Only a removed entry is dropped there.
    if (keepsConsumerSlots && role === 'primary')
      return mark === 'original' && isRemoved(name, cluster);
    return slots.some((slot) => slot.name === name) ? role === 'none' : isRemoved(name, cluster);
  };
  const leftovers = paused ? [] : leftoverCopies(situation, sql);
  const unwanted = sql.slots
    .filter((slot) => isUnwanted(slot) || leftovers.includes(slot.name))
    .map(({ name }) => name);
  if (unwanted.length + watched.length === 0 && (slots.length === 0 || role === 'none'))
    return null;
  const primary =
    otherLeader && !observation.settings.standbyCluster ? upstreamOf(otherLeader) : null;
  const published = cluster.status.slots;
  // Before the primary creates a slot, it asks the standbys whether they have it. On the first timeline that is
  // needless, because no change of the leader can have lost a slot.
  const asks = role === 'primary' && sql.timeline !== 1;
  const others = cluster.members
    .filter(({ name, state }) => name !== observation.name && ANSWERS_SOON.includes(state))
    .flatMap((member) => upstreamOf(member) ?? []);
  const createsFailover = cluster.members.every((one) => isPeer(one) || one.leaseId === null);
  return {
    role,
    slots,
    published,
    primary,
    standbys: asks ? others : [],
    feedbackSlot,
    unwanted,
    ...(leftovers.length > 0 && { leftovers }),
    ignore,
    mayDrop: !paused,
    watched,
    ...(role === 'primary' ? { others } : cascadeOf(situation, sql)),
    ...(createsFailover && { createsFailover }),
  };
}

/**
 * Finds the copies whose consumer has dropped its slot on the primary. After a promotion, such a copy would look like a
 * consumer's slot.
 */
export function leftoverCopies({ observation, cluster }: Situation, sql: SqlFacts): string[] {
  const { keepsConsumerSlots, consumerSlots = [], ignoreSlots } = observation.settings;
  const { optime } = cluster.status;
  if (!keepsConsumerSlots || !sql.inRecovery || !optime) return [];
  const { primary, otherSlots = [], lost = [] } = cluster.status.logical ?? {};
  // A former primary also has slots that no standby has copied. It keeps them for as long as `/status` lists them.
  const own = primary === observation.name ? otherSlots : [];
  const uncopied = [...own, ...lost];
  const isCopy = ({ name, mark, listed, confirmedLsn, lost: isInvalid }: SlotFacts): boolean => {
    // This `/status` may be older than the slot, as after a recovery of etcd.
    if ((confirmedLsn ?? 0) > optime) return false;
    // The operator may have moved the entry to `ignore_slots`. Only the worker knows enough about the slot to match
    // that.
    if (mark === 'original') return ignoreSlots.length === 0;
    // A promoted copy keeps its mark if PostgreSQL invalidates it. Dropping it would end the report of that loss.
    if (isInvalid && own.includes(name)) return false;
    return mark !== undefined || (listed === true && !uncopied.includes(name));
  };
  return sql.slots
    .filter((slot) => !slot.failover && !slot.active && isCopy(slot))
    .map(({ name }) => name)
    .filter((name) => !consumerSlots.includes(name) && isRemoved(name, cluster));
}

/**
 * The slots of initial copies that the primary has listed. No standby copies them, but the primary notes them, so that
 * it can tell later that they were dropped.
 */
function initialCopies({ observation, cluster }: Situation, sql: SqlFacts): KeptSlot[] {
  if (!observation.settings.keepsConsumerSlots || sql.inRecovery) return [];
  const names = cluster.status.logical?.otherSlots ?? [];
  return names.filter((name) => !isLasting(name)).map((name) => ({ name }));
}

function watchedSlots({ observation, cluster }: Situation, sql: SqlFacts): readonly string[] {
  if (observation.settings.standbyCluster) return [];
  const forked = sql.slots.filter(({ forkLsn }) => !sql.inRecovery && forkLsn !== undefined);
  return [...failoverNames(cluster, sql), ...forked.map(({ name }) => name)];
}

function cascadeOf(
  situation: Situation,
  sql: SqlFacts,
): Pick<LogicalSlotsTask, 'mayCascade' | 'cascades'> {
  if (situation.observation.settings.tags.replicatefrom === null) return {};
  const cascades = sql.walReceiver?.status === 'streaming' && !streamsFromLeader(situation, sql);
  return { mayCascade: true, ...(cascades && { cascades }) };
}

/** Without etcd, copies only advance, to the LSNs that the leader sends in failsafe mode. */
export function failsafeTask({ settings, promise }: Observation): LogicalSlotsTask | null {
  const [slots, ignore] = [keptSlots(settings), settings.ignoreSlots];
  if (promise === null || slots.length === 0 || !keepsCopies(settings)) return null;
  const nothingElse = { primary: null, feedbackSlot: null, unwanted: [], mayDrop: false };
  return { role: 'copies', slots, published: promise.slots, direct: true, ignore, ...nothingElse };
}

/**
 * The primary's slot that carries this standby's hot_standby_feedback, which is that of the member at the top of its
 * cascade. Null: a `nostream` member interrupts the feedback.
 */
function feedbackSlotOf(situation: Situation, sql: SqlFacts): string | null {
  const { observation, cluster, otherLeader } = situation;
  const passed = [observation.name];
  let source = memberNamed(cluster, observation.settings.tags.replicatefrom ?? '');
  while (source?.state === 'running' && source.name !== otherLeader?.name) {
    if (source.tags.nostream) return null;
    if (passed.includes(source.name)) return slotName(observation.name);
    passed.push(source.name);
    source = memberNamed(cluster, source.tags.replicatefrom ?? '');
  }
  const direct = streamsFromLeader(situation, sql);
  return slotName(direct ? observation.name : (passed.at(-1) ?? observation.name));
}

/**
 * The logical slots that a promotion of this server would keep. Their positions do not count, because a candidate
 * fetches missing WAL first.
 */
export function usableSlots({ slots, serverVersion }: SqlFacts): readonly string[] {
  return slots
    .filter(({ type, temporary, lost }) => type === 'logical' && !temporary && !lost)
    .filter(({ mark }) => mark !== 'unverified' || serverVersion >= DETECTS_CONFLICTS)
    .map(({ name }) => name);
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
  // PostgreSQL refuses to drop a synced slot on a standby. forks.ts reports it instead.
  for (const slot of sql.slots.filter(({ synced }) => !synced)) {
    const { name, mark, confirmedLsn } = slot;
    if (isOutdated(slot, cluster.status.logical, observation.name)) unsafe[name] = OUTDATED;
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

/**
 * Whether the primary's slot was changed or replaced since this member compared its copy, as while the member was off.
 */
function isOutdated(slot: SlotFacts, status: LogicalStatus | undefined, member: string): boolean {
  // The last primary's own slot may be newer than what it has published.
  if (status === undefined || status.primary === member || !(slot.mark || slot.listed))
    return false;
  const published = definitionIn(status, slot.name);
  return published !== undefined && published !== slot.definition;
}
