/** Physical replication slots for the members (contract 2.7, 5.16). */

import type { Known } from '../model/known.ts';
import type { LogicalSlotsChange } from '../model/logical-slots.ts';
import type { Memory } from '../model/memory.ts';
import type {
  ClusterView,
  Member,
  Observation,
  PostgresFacts,
  SlotFacts,
  SqlFacts,
  Step,
} from '../model/model.ts';
import { slotName } from '../model/names.ts';
import { staysToConfirm } from '../replica/cascading.ts';
import type { Situation } from '../situation.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { failsafeTask, logicalTask, unsafeCopies } from './logical-slots.ts';
import { isIgnored, isRemoved } from './ownership.ts';

type SlotsStep = Step & { do: 'slots' } & LogicalSlotsChange;

const NO_CHANGE = { do: 'slots', create: [], drop: [], advance: {} } as const;

/**
 * What is to be done about slots, null when nothing. Every node keeps one for every other member,
 * so that a new leader's replicas find theirs, and the permanent ones. Those that nobody streams from
 * are moved along, or they would hold WAL until the disk is full: on a standby to the positions that
 * the leader published, on the leader to those of members that stream from another one. A member key
 * without a lease was put by hand: nobody would ever use its slot.
 *
 * The slot of a member that went away is kept for member_slots_ttl. A permanent slot is dropped once it is removed
 * from the configuration. Other slots may be a user's, and stay unless drop_unknown_slots is set.
 * In pause none is dropped (contract 5.16).
 */
export function wantedSlots(s: Situation): SlotsStep | null {
  const { observation, cluster, sql } = s;
  if (!observation.settings.useSlots || sql === null) return null;
  const own = slotName(observation.name);
  const leads = !observation.settings.tags.nofailover;
  const source = isSource(s, sql);
  // A member that never leads keeps WAL only for its own standbys, unless a candidate may have to fast-forward from it.
  const keepsWal = leads || isSynchronous(observation.name, cluster);
  const others = streamingMembers(cluster).filter(
    ({ name, tags }) =>
      name !== observation.name && (keepsWal || source || tags.replicatefrom === observation.name),
  );
  const wanted = new Set(others.map(({ name }) => slotName(name)));
  if (leads) for (const name of observation.settings.permanentSlots) wanted.add(name);
  const renew = observation.settings.paused ? [] : spoiled(s, sql, wanted);
  if (keepsWal) for (const name of retained(cluster)) wanted.add(name);
  const create = [...wanted].filter(
    (wish) => wish !== own && !sql.slots.some(({ name }) => name === wish),
  );
  const drop = observation.settings.paused ? [] : abandoned(s, sql, wanted, own);
  // Also those that nobody wants any more: as long as the leader has them they would hold WAL here for ever.
  const advance = advances(
    sql,
    !source && sql.inRecovery ? neededBy(s, sql) : heldBy(cluster, sql),
  );
  const steps = create.length + drop.length + renew.length + Object.keys(advance).length;
  const logical = logicalTask(s, sql);
  if (steps === 0 && logical === null) return null;
  return {
    do: 'slots',
    create,
    drop,
    ...(renew.length > 0 && { renew }),
    advance,
    ...(logical && { logical }),
  };
}

/**
 * Before a promotion, for data that were rewound or copied and have followed nobody since: a slot that is made after it
 * begins at its checkpoint, and keeps nothing of what the others lack up to there (simulator, wb-108069).
 * Unsafe copies of logical slots are dropped before a consumer can connect.
 */
export function firstSlots(s: Situation): readonly SlotsStep[] {
  if (s.sql === null) return [];
  const create = s.sql.slots.every(({ type }) => type === 'logical')
    ? (wantedSlots(s)?.create ?? [])
    : [];
  const discard =
    s.sql.inRecovery && !s.observation.settings.standbyCluster ? unsafeCopies(s, s.sql) : {};
  if (Object.keys(discard).length > 0) return [{ ...NO_CHANGE, create, discard }];
  return create.length === 0 ? [] : [{ ...NO_CHANGE, create }];
}

/**
 * Of members that are away, and that the leader keeps a slot for: a data directory that was rewound or copied
 * meanwhile has none, and as the next leader it would have removed their WAL (simulator, x-62).
 */
function retained({ members, status }: ClusterView): readonly string[] {
  if (status.retainSlots.length === 0) return [];
  const here = members.map(({ name }) => slotName(name));
  return status.retainSlots.filter((slot) => !here.includes(slot));
}

/**
 * Slots that do harm, or no good, until they are made anew. One that nobody streams from keeps the rows that its
 * standby saw last, for ever: here when the standby follows another member, and on a standby, which tells its
 * primary, as after each switchover (field D55). A new one begins at the latest checkpoint, so this waits until
 * no older WAL is kept for its member. One that was let go keeps nothing, and nobody can stream from it (field D58).
 */
function spoiled(s: Situation, sql: SqlFacts, wanted: ReadonlySet<string>): string[] {
  const { observation, cluster } = s;
  const { control } = observation.postgres;
  const suspects = sql.slots.filter(
    ({ name, type, active, holdsRows, lost }) =>
      type === 'physical' && !active && (lost || holdsRows) && wanted.has(name),
  );
  if (suspects.length === 0) return [];
  const redoLsn = control.known ? control.value.redoLsn : Number.POSITIVE_INFINITY;
  const comes = ({ name, tags: { replicatefrom } }: Member): boolean =>
    isSource(s, sql)
      ? [null, observation.name].includes(replicatefrom)
      : replicatefrom === observation.name && !staysToConfirm(s, name);
  const elsewhere = cluster.members
    .filter((member) => !comes(member))
    .map(({ name }) => slotName(name));
  return suspects
    .filter(
      (slot) =>
        slot.name !== slotName(observation.name) &&
        !isIgnored(slot, observation.settings.ignoreSlots),
    )
    .filter(({ name, restartLsn, lost }) => {
      const free = (restartLsn ?? 0) >= redoLsn && elsewhere.includes(name);
      return lost === true || free;
    })
    .map(({ name }) => name);
}

/** Inactive physical slots that nobody comes back for: our own, those of members gone for too long, former permanent ones. */
function abandoned(
  { observation: { settings, memory, now }, cluster }: Situation,
  sql: SqlFacts,
  wanted: ReadonlySet<string>,
  own: string,
): string[] {
  // Until the other site is promoted, it may need its slot to fetch the last WAL of a demoted cluster.
  const justDemoted = settings.standbyCluster && sql.timeline === cluster.demotion?.timeline;
  const inapplicable = justDemoted ? [] : (settings.inapplicableSlots ?? []);
  const isAbandoned = ({ name }: SlotFacts): boolean => {
    if (name === own) return !settings.permanentSlots.includes(name);
    const seenAt = memory.memberSlots[name];
    if (
      seenAt === undefined &&
      (settings.dropUnknownSlots || memory.configuredSlots?.includes(name))
    )
      return isRemoved(name, cluster) || inapplicable.includes(name);
    // On a nofailover standby: the member streams from elsewhere.
    if (streamingMembers(cluster).some((member) => slotName(member.name) === name)) return true;
    return seenAt !== undefined && now - seenAt >= settings.memberSlotsTtlMs;
  };
  return sql.slots
    .filter(({ name, type, active }) => type === 'physical' && !active && !wanted.has(name))
    .filter((slot) => isAbandoned(slot) && !isIgnored(slot, settings.ignoreSlots))
    .map(({ name }) => name);
}

function streamingMembers({ members }: ClusterView): readonly Member[] {
  return members.filter(({ leaseId, tags }) => leaseId !== null && !tags.nostream);
}

/** The primary, or the leader of a standby cluster. */
function isSource({ ours, observation }: Situation, sql: SqlFacts): boolean {
  return !sql.inRecovery || (ours && observation.settings.standbyCluster);
}

/**
 * When each slot was last a member's: those in the store now, those that a former leader still kept.
 * While the store cannot be read nobody is known to be gone (S4).
 */
export function rememberSlots(
  before: Memory['memberSlots'],
  now: number,
  cluster: Known<ClusterView>,
): Memory['memberSlots'] {
  if (!cluster.known) return Object.fromEntries(Object.keys(before).map((name) => [name, now]));
  const { members, status } = cluster.value;
  const slots: Record<string, number> = { ...before };
  for (const name of status.retainSlots) slots[name] ??= now;
  // A member that does not stream any more comes back for its slot no more than one that is gone.
  for (const { name, leaseId, tags } of members)
    if (leaseId !== null && !tags.nostream) slots[slotName(name)] = now;
  return slots;
}

/**
 * `/status.retain_slots`: members' slots that are kept, also for members that are away (contract 2.3). This node is one of
 * them, or the next leader may have no slot for it: one whose data were copied after this node fell (simulator, m-2-1197).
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
 * Slots of members that are not among those who are here. Older leaders do not say which of all are members'. Whoever
 * published them has none at itself, and is a member like the others once somebody else was elected: that one may be
 * gone before it has published anything (simulator, n1-1-2646).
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
 * How far members hold the WAL themselves, by slot: whoever streams from another standby never moves
 * its slot here (contract 5.16). On another timeline it may have to be rewound, and need more.
 */
function heldBy({ members }: ClusterView, { timeline }: SqlFacts): Record<string, number> {
  const running = members.filter(
    (member) =>
      member.leaseId !== null && member.state === 'running' && member.timeline === timeline,
  );
  return Object.fromEntries(running.map(({ name, position }) => [slotName(name), position ?? 0]));
}

/**
 * Up to where WAL may go on a standby: what the leader published, but nothing that a member here still has to get. A
 * leader whose data were copied while that member was down has a new slot for it, and no older WAL (simulator, wal1-33).
 */
function neededBy(s: Situation, sql: SqlFacts): Record<string, number> {
  const { cluster } = s;
  const { members, leader, status } = cluster;
  const needed: Record<string, number> = { ...unpublished(s, sql), ...status.slots };
  // Nor may that of one whose key is away: it may only be cut off from the store (simulator, test-2485).
  for (const slot of retained(cluster)) needed[slot] = 0;
  for (const { name, role, state, position } of members) {
    const slot = slotName(name);
    const published = needed[slot];
    // Who holds the key may never be promoted, and `/status` is that of the leader before (simulator, test-32118).
    const leads = name === leader?.name && (role === 'primary' || role === 'standby_leader');
    if (published === undefined || leads) continue;
    needed[slot] = state === 'running' ? Math.min(published, position ?? 0) : 0;
  }
  return needed;
}

/**
 * What a leader that runs Patroni may not say: before 4.0, and with `member_slots_ttl: 0`, it publishes no slots of
 * members, before 3.2 no physical ones at all. Nothing would move them here, as long as it leads. Of a permanent one
 * its replicas have none, and a new leader makes it anew: here it keeps no more than what PostgreSQL itself needs.
 */
function unpublished({ observation, cluster }: Situation, sql: SqlFacts): Record<string, number> {
  const leads = cluster.members.find(({ name }) => name === cluster.leader?.name);
  const { control } = observation.postgres;
  if (leads?.tenure !== null) return {};
  const redoLsn = control.known ? control.value.redoLsn : 0;
  const permanent = observation.settings.permanentSlots.map((name) => [name, redoLsn]);
  return { ...Object.fromEntries(permanent), ...heldBy(cluster, sql) };
}

/** Where inactive physical slots may move to, by what is needed no more: up to `positions`. */
function advances(
  sql: SqlFacts,
  positions: Readonly<Record<string, number>>,
): Record<string, number> {
  const end = (sql.inRecovery ? sql.replayLsn : sql.currentLsn) ?? 0;
  const advance: Record<string, number> = {};
  for (const { name, type, active, restartLsn, lost } of sql.slots) {
    // Let go for its idleness, a slot still shows where it was, and PostgreSQL refuses to move it.
    if (type !== 'physical' || active || restartLsn === null || lost) continue;
    const target = Math.min(positions[name] ?? 0, end);
    if (target > restartLsn) advance[name] = target;
  }
  return advance;
}

/**
 * The same without a view of the store, by what a leader in failsafe mode sends along (contract 5.4):
 * an outage must not fill the disk with WAL. Null: nothing to do.
 */
export function promisedSlots(observation: Observation): SlotsStep | null {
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

/**
 * `/status.slots`: every slot with the position up to which its WAL may go (contract 2.3).
 */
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

export interface SlotsStatus extends Pick<ClusterView['status'], 'slots' | 'retainSlots'> {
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
  // The first release reads only retain_slots to know which members an election waits for.
  const mixed =
    cluster.known &&
    cluster.value.members.some(
      ({ tenure }) => tenure !== null && tenure.standbyCluster === undefined,
    );
  const permanentSlots = retainSlots.filter(
    (name) => !mixed && settings.permanentSlots.includes(name),
  );
  return {
    slots: { ...Object.fromEntries(lost), ...publishedSlots(observation) },
    retainSlots,
    ...(permanentSlots.length > 0 && { permanentSlots }),
  };
}

/** Whether `/status` lacks a logical slot. Until it is there, a new leader would create the slot again. */
export function hasUnpublishedSlot(observation: Observation, { status }: ClusterView): boolean {
  return (observation.settings.logicalSlots ?? []).some(
    ({ name }) =>
      !Object.hasOwn(status.slots, name) && Object.hasOwn(publishedSlots(observation), name),
  );
}
