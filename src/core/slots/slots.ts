/** Manages the members' physical replication slots. */

import type { Known } from '../model/known.ts';
import type { LogicalSlotsChange } from '../model/logical-slots.ts';
import type { Memory } from '../model/memory.ts';
import type {
  ClusterView,
  Member,
  Observation,
  PostgresFacts,
  SlotFacts,
  SlotsOnDisk,
  SqlFacts,
  Step,
} from '../model/model.ts';
import { slotName } from '../model/names.ts';
import { staysToConfirm } from '../replica/cascading.ts';
import type { Situation } from '../situation.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { failoverSettings, logicalStatus, settingsAtPromotion } from './failover-slots.ts';
import { forkChanges } from './forks.ts';
import { failsafeTask, leftoverCopies, logicalTask, unsafeCopies } from './logical-slots.ts';
import { isBeingCreated, slotsOfPrimary } from './lost-slots.ts';
import { isIgnored, isRemoved, keepsLeaderSlots } from './ownership.ts';

type SlotsStep = Step & { do: 'slots' } & LogicalSlotsChange;

const NO_CHANGE = { do: 'slots', create: [], drop: [], advance: {} } as const;

/**
 * The slot changes that are due; null if there are none.
 *
 * Every member keeps the permanent slots and one for each other member, so that replicas find theirs on a new leader.
 * Inactive slots are advanced so that they do not fill the disk: on a standby to the positions that the leader
 * published, on the leader to those of cascading members. A member key without a lease was written manually and gets no
 * slot.
 *
 * An absent member's slot is kept for member_slots_ttl. A permanent slot is dropped once it is removed from the
 * configuration. Other slots may be a user's, and stay unless drop_unknown_slots is set. No slot is dropped in pause.
 */
export function wantedSlots(situation: Situation): SlotsStep | null {
  const { observation, cluster, sql } = situation;
  if (!observation.settings.useSlots || sql === null) return null;
  const own = slotName(observation.name);
  const leads = keepsLeaderSlots(observation.settings);
  const source = isSource(situation, sql);
  // A member that never leads keeps WAL only for its own standbys, unless a candidate may have to fast-forward from it.
  const keepsWal = leads || isSynchronous(observation.name, cluster);
  const others = streamingMembers(cluster).filter(
    ({ name, tags }) =>
      name !== observation.name && (keepsWal || source || tags.replicatefrom === observation.name),
  );
  const wanted = new Set(others.map(({ name }) => slotName(name)));
  if (leads) for (const name of observation.settings.permanentSlots) wanted.add(name);
  const renew = observation.settings.paused ? [] : slotsToRecreate(situation, sql, wanted);
  if (keepsWal) for (const name of retained(cluster)) wanted.add(name);
  const create = [...wanted].filter(
    (slot) => slot !== own && !sql.slots.some(({ name }) => name === slot),
  );
  const drop = observation.settings.paused ? [] : abandoned(situation, sql, wanted, own);
  // Unwanted slots are advanced too. They would otherwise retain WAL here for as long as the leader has them.
  const advance = advances(sql, source ? heldBy(cluster, sql) : neededBy(situation, sql));
  const steps = create.length + drop.length + renew.length + Object.keys(advance).length;
  const logical = logicalTask(situation, sql);
  const failover = failoverSettings(situation, sql);
  const configures = failover !== null || observation.postgres.failoverSettings;
  // A step without a logical task makes the worker forget the copies that were due, so one is needed to clear them.
  const forgets = observation.postgres.copyableSlots !== undefined;
  if (steps === 0 && logical === null && !configures && !forgets) return null;
  return {
    do: 'slots',
    create,
    drop,
    ...(renew.length > 0 && { renew }),
    advance,
    ...(logical && { logical }),
    ...(configures && { failover }),
  };
}

/**
 * Creates the slots of rewound or cloned data before its promotion. A slot created afterwards would start at the new
 * checkpoint and miss WAL that other members need (test/sim/found/rewound-and-promoted-without-slots.json). Unsafe
 * copies of logical slots are dropped before a consumer can connect.
 */
export function firstSlots(situation: Situation): readonly SlotsStep[] {
  if (situation.sql === null) return [];
  const create = situation.sql.slots.every(({ type }) => type === 'logical')
    ? (wantedSlots(situation)?.create ?? [])
    : [];
  const logical =
    situation.sql.inRecovery && !situation.observation.settings.standbyCluster
      ? logicalPromotion(situation, situation.sql)
      : {};
  if (Object.keys(logical).length > 0) return [{ ...NO_CHANGE, create, ...logical }];
  return create.length === 0 ? [] : [{ ...NO_CHANGE, create }];
}

function logicalPromotion(situation: Situation, sql: SqlFacts): LogicalSlotsChange {
  const leftovers = leftoverCopies(situation, sql);
  const slots = sql.slots.filter(({ name }) => !leftovers.includes(name));
  const discard = unsafeCopies(situation, { ...sql, slots });
  const kept = slots.filter(
    ({ name, temporary, lost }) => !temporary && !lost && !Object.hasOwn(discard, name),
  );
  const forks = forkChanges(situation, { ...sql, slots: kept });
  const failover = settingsAtPromotion(situation, sql);
  const lost = slotsOfPrimary(situation.cluster.status.logical).filter(
    (slot) => !kept.some(({ name }) => name === slot),
  );
  return {
    ...(leftovers.length > 0 && { leftovers }),
    ...(Object.keys(discard).length > 0 && { discard }),
    ...(Object.keys(forks).length > 0 && { forks }),
    ...(failover && { failover }),
    ...(lost.length > 0 && { lost }),
  };
}

/**
 * The slots that the leader retains for absent members. A member that was rewound or cloned meanwhile has to create
 * them, or it would lack their WAL as the next leader.
 */
function retained({ members, status }: ClusterView): readonly string[] {
  if (status.retainSlots.length === 0) return [];
  const here = members.map(({ name }) => slotName(name));
  return status.retainSlots.filter((slot) => !here.includes(slot));
}

/**
 * The slots to drop and create again. An invalidated slot is unusable (field D58). An inactive slot with an xmin holds
 * back vacuum for ever, on the primary too through hot_standby_feedback; every switchover leaves such slots (field
 * D55). A new slot starts at the latest checkpoint, so that kind is replaced only once it retains no older WAL.
 */
function slotsToRecreate(
  situation: Situation,
  sql: SqlFacts,
  wanted: ReadonlySet<string>,
): string[] {
  const { observation, cluster } = situation;
  const { control } = observation.postgres;
  const suspects = sql.slots.filter(
    ({ name, type, active, holdsRows, lost }) =>
      type === 'physical' && !active && (lost || holdsRows) && wanted.has(name),
  );
  if (suspects.length === 0) return [];
  const redoLsn = control.known ? control.value.redoLsn : Number.POSITIVE_INFINITY;
  const streamsFromHere = ({ name, tags: { replicatefrom } }: Member): boolean =>
    isSource(situation, sql)
      ? [null, observation.name].includes(replicatefrom)
      : replicatefrom === observation.name && !staysToConfirm(situation, name);
  const elsewhere = cluster.members
    .filter((member) => !streamsFromHere(member))
    .map(({ name }) => slotName(name));
  return suspects
    .filter(
      (slot) =>
        slot.name !== slotName(observation.name) &&
        !isIgnored(slot, observation.settings.ignoreSlots),
    )
    .filter(({ name, restartLsn, lost }) => {
      const retainsNoOlderWal = (restartLsn ?? 0) >= redoLsn;
      return lost === true || (retainsNoOlderWal && elsewhere.includes(name));
    })
    .map(({ name }) => name);
}

/** Inactive physical slots that are no longer needed: this member's own, expired members' and former permanent ones. */
function abandoned(
  { observation: { settings, memory, now }, cluster }: Situation,
  sql: SqlFacts,
  wanted: ReadonlySet<string>,
  own: string,
): string[] {
  // Until the other site is promoted, it may need its slot to fetch the last WAL of a demoted cluster, from any member.
  // The leader records the demotion only after its shutdown, and before it becomes the standby leader.
  const leader = cluster.members.find(({ name }) => name === cluster.leader?.name);
  const justDemoted =
    settings.standbyCluster &&
    (leader?.role !== 'standby_leader' || sql.timeline === cluster.demotion?.timeline);
  const inapplicable = justDemoted ? [] : (settings.inapplicableSlots ?? []);
  const isAbandoned = ({ name }: SlotFacts): boolean => {
    if (name === own) return !settings.permanentSlots.includes(name);
    const seenAt = memory.memberSlots[name];
    const isMemberSlot = seenAt !== undefined;
    // A slot that the configuration has never named may be a user's.
    const mayDropIfRemoved = settings.dropUnknownSlots || memory.configuredSlots?.includes(name);
    if (!isMemberSlot && mayDropIfRemoved)
      return isRemoved(name, cluster) || inapplicable.includes(name);
    // The member is present, but its slot is not wanted: this is a nofailover standby, and it streams from elsewhere.
    if (streamingMembers(cluster).some((member) => slotName(member.name) === name)) return true;
    return isMemberSlot && now - seenAt >= settings.memberSlotsTtlMs;
  };
  return sql.slots
    .filter(({ name, type, active }) => type === 'physical' && !active && !wanted.has(name))
    .filter((slot) => isAbandoned(slot) && !isIgnored(slot, settings.ignoreSlots))
    .map(({ name }) => name);
}

function streamingMembers({ members }: ClusterView): readonly Member[] {
  return members.filter(({ leaseId, tags }) => leaseId !== null && !tags.nostream);
}

/** Whether the other members get their WAL from this server: it is the primary, or the leader of a standby cluster. */
function isSource({ ours, observation }: Situation, sql: SqlFacts): boolean {
  return !sql.inRecovery || (ours && observation.settings.standbyCluster);
}

/**
 * Records when each slot's member was last seen, including slots that a former leader retained. While etcd is
 * unreachable, no member counts as gone (S4).
 */
export function rememberSlots(
  before: Memory['memberSlots'],
  now: number,
  cluster: Known<ClusterView>,
): Memory['memberSlots'] {
  if (!cluster.known) return Object.fromEntries(Object.keys(before).map((name) => [name, now]));
  const { members, status, removedMembers = [] } = cluster.value;
  const slots: Record<string, number> = { ...before };
  for (const name of status.retainSlots) slots[name] ??= now;
  // A removed member counts as last seen longer ago than any member_slots_ttl, so its slot is dropped at once.
  for (const name of removedMembers) slots[slotName(name)] = Number.MIN_SAFE_INTEGER;
  // A nostream member will not use its slot, so it counts as absent.
  for (const { name, leaseId, tags } of members)
    if (leaseId !== null && !tags.nostream) slots[slotName(name)] = now;
  return slots;
}

/**
 * `/status.retain_slots`: the member slots that are kept, including those of absent members. The leader lists itself,
 * because a successor that was cloned after it failed would otherwise have no slot for it.
 */
export function retainedSlots({
  name: self,
  postgres,
  memory,
  settings,
  now,
}: Pick<Observation, 'name' | 'postgres' | 'memory' | 'settings' | 'now'>): readonly string[] {
  if (!postgres.sql.known || !settings.useSlots) return [];
  const own = slotName(self);
  const seenAt = { ...memory.memberSlots, [own]: now };
  const physical = postgres.sql.value.slots.filter(({ type }) => type === 'physical');
  return [...new Set([own, ...physical.map(({ name }) => name)])].filter(
    (name) => now - (seenAt[name] ?? -Infinity) < settings.memberSlotsTtlMs,
  );
}

/**
 * The slots of the members that are not in `here`. A leader that publishes no `retain_slots` does not say which slots
 * are members', so all of them count. The slots of former leaders are added, because a successor may fail before it
 * publishes its own list.
 */
export function absentSlots(
  { status: { retainSlots, slots }, timelines }: Pick<ClusterView, 'status' | 'timelines'>,
  here: readonly string[],
): readonly string[] {
  const present = here.map(slotName);
  const elected = (timelines?.claims ?? []).map(([, name]) => slotName(name));
  const led = Object.keys(slots).filter((slot) => elected.includes(slot));
  const all = retainSlots.length > 0 ? [...new Set([...retainSlots, ...led])] : Object.keys(slots);
  return all.filter((slot) => !present.includes(slot));
}

/**
 * Each member's WAL position, by slot name. The leader advances the slots to these, because a cascading standby never
 * advances its slot there. A member on another timeline is left out: it may be rewound and need older WAL.
 */
function heldBy({ members }: ClusterView, { timeline }: SqlFacts): Record<string, number> {
  const running = members.filter(
    (member) =>
      member.leaseId !== null && member.state === 'running' && member.timeline === timeline,
  );
  return Object.fromEntries(running.map(({ name, position }) => [slotName(name), position ?? 0]));
}

/**
 * How far a standby may advance each slot: to the position that the leader published, but not past the slot's member. A
 * leader that was cloned while that member was down has a newer slot and lacks the older WAL.
 */
function neededBy(situation: Situation, sql: SqlFacts): Record<string, number> {
  const { cluster } = situation;
  const { members, leader, status } = cluster;
  const needed: Record<string, number> = { ...unpublished(situation, sql), ...status.slots };
  // The slot of a member without a key is not advanced, since the member may only be cut off from etcd.
  for (const slot of retained(cluster)) needed[slot] = 0;
  for (const { name, role, state, position } of members) {
    const slot = slotName(name);
    const published = needed[slot];
    // The holder of the leader key may never be promoted, and `/status` is still its predecessor's
    // (test/sim/found/slot-of-a-winner-that-is-refused.json).
    const leads = name === leader?.name && (role === 'primary' || role === 'standby_leader');
    if (published === undefined || leads) continue;
    needed[slot] = state === 'running' ? Math.min(published, position ?? 0) : 0;
  }
  return needed;
}

/**
 * Positions for the slots that a Patroni leader may not publish, which would otherwise never advance here. Patroni
 * omits member slots before 4.0 or with `member_slots_ttl: 0`, and all physical slots before 3.2. A permanent slot
 * advances to the redo LSN, since Patroni too would create it afresh on a new leader.
 */
function unpublished({ observation, cluster }: Situation, sql: SqlFacts): Record<string, number> {
  const leads = cluster.members.find(({ name }) => name === cluster.leader?.name);
  const { control } = observation.postgres;
  const isPatroni = leads?.tenure === null;
  if (!isPatroni) return {};
  const redoLsn = control.known ? control.value.redoLsn : 0;
  const permanent = observation.settings.permanentSlots.map((name) => [name, redoLsn]);
  return { ...Object.fromEntries(permanent), ...heldBy(cluster, sql) };
}

/** The target LSN of each inactive physical slot that can advance towards `positions`. */
function advances(
  sql: SqlFacts,
  positions: Readonly<Record<string, number>>,
): Record<string, number> {
  const end = (sql.inRecovery ? sql.replayLsn : sql.currentLsn) ?? 0;
  const advance: Record<string, number> = {};
  for (const { name, type, active, restartLsn, lost } of sql.slots) {
    // A slot invalidated for idleness still shows its position, but PostgreSQL refuses to advance it.
    if (type !== 'physical' || active || restartLsn === null || lost) continue;
    const target = Math.min(positions[name] ?? 0, end);
    if (target > restartLsn) advance[name] = target;
  }
  return advance;
}

/**
 * Advances a standby's slots to the positions that the leader sends in failsafe mode, so that an etcd outage does not
 * fill the disk with WAL. Returns null if no slot can advance.
 */
export function failsafeSlots(observation: Observation): SlotsStep | null {
  const { promise, postgres, settings } = observation;
  if (promise === null || !settings.useSlots || !postgres.sql.known) return null;
  if (!postgres.sql.value.inRecovery) return null;
  const advance = advances(postgres.sql.value, promise.slots);
  const logical = failsafeTask(observation);
  if (logical !== null) return { ...NO_CHANGE, advance, logical };
  return Object.keys(advance).length === 0 ? null : { ...NO_CHANGE, advance };
}

/** A leader in failsafe mode advances the slots of cascading members to the LSNs in their answers. */
export function cascadeSlots(
  { postgres: { sql }, settings }: Observation,
  positions: Readonly<Record<string, number>> = {},
): readonly Step[] {
  const advance = sql.known && settings.useSlots ? advances(sql.value, positions) : {};
  return Object.keys(advance).length === 0 ? [] : [{ ...NO_CHANGE, advance }];
}

/** `/status.slots`: for each slot, the LSN before which its WAL may be removed. */
export function publishedSlots(
  observation: Pick<Observation, 'name' | 'settings'> & { readonly postgres: PostgresFacts | null },
): Readonly<Record<string, number>> {
  if (observation.postgres?.sql.known !== true || !observation.settings.useSlots) return {};
  const sql = observation.postgres.sql.value;
  const slots: Record<string, number> = {};
  for (const slot of sql.slots) {
    const position = slot.type === 'physical' ? slot.restartLsn : (slot.confirmedLsn ?? null);
    if (position !== null) slots[slot.name] = position;
  }
  const own = sql.currentLsn ?? (observation.settings.standbyCluster ? sql.replayLsn : null);
  if (own !== null) slots[slotName(observation.name)] = own;
  return slots;
}

export interface SlotsStatus
  extends Pick<ClusterView['status'], 'slots' | 'retainSlots' | 'logical'> {
  /** Those of `retainSlots` that are also permanent slots. */
  readonly permanentSlots?: readonly string[];
}

/** The slots in `/status`. A configured logical slot that the leader lacks stays there, so that no leader recreates it. */
export function slotsStatus(observation: Observation): SlotsStatus {
  const { cluster, settings } = observation;
  const lost = Object.entries(cluster.known ? cluster.value.status.slots : {}).filter(([name]) =>
    settings.logicalSlots?.some((slot) => slot.name === name),
  );
  const retainSlots = retainedSlots(observation);
  const permanentSlots = retainSlots.filter((name) => settings.permanentSlots.includes(name));
  const logical = logicalStatus(observation);
  return {
    slots: { ...Object.fromEntries(lost), ...publishedSlots(observation) },
    retainSlots,
    ...(permanentSlots.length > 0 && { permanentSlots }),
    ...(logical && { logical }),
  };
}

/**
 * The slots in `/status` when the primary releases the leader key. Consumers create, change and drop slots until the
 * shutdown, which may be minutes after the observation.
 * @param onDisk the logical slots of the stopped server; null: unknown
 */
export function slotsAtShutdown(observation: Observation, onDisk: SlotsOnDisk | null): SlotsStatus {
  const { postgres } = observation;
  if (onDisk === null || !postgres.sql.known) return slotsStatus(observation);
  const { slots: observed, currentLsn } = postgres.sql.value;
  const remaining = observed.filter(
    (slot) => slot.type === 'physical' || (onDisk.has(slot.name) && !isBeingCreated(slot)),
  );
  const added = [...onDisk.keys()]
    .filter((name) => !remaining.some((slot) => slot.name === name))
    .map((name): SlotFacts => {
      return { name, type: 'logical', active: false, restartLsn: null, confirmedLsn: currentLsn };
    });
  const slots = [...remaining, ...added].map((slot) => {
    const definition = onDisk.get(slot.name);
    return definition ? { ...slot, definition } : slot;
  });
  const value = { ...postgres.sql.value, slots };
  return slotsStatus({ ...observation, postgres: { ...postgres, sql: { known: true, value } } });
}

/** Whether `/status` lacks a slot, which a new leader has to know, or a change to `logical`. */
export function hasUnpublishedSlot(observation: Observation, { status }: ClusterView): boolean {
  if (JSON.stringify(logicalStatus(observation)) !== JSON.stringify(status.logical ?? null))
    return true;
  return Object.keys(publishedSlots(observation)).some(
    (name) => !Object.hasOwn(status.slots, name),
  );
}
