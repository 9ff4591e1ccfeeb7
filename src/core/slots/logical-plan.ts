/** Decides what to do with one logical slot, from `pg_replication_slots` here and on the primary. */
import type { LogicalSlotsTask } from '../model/logical-slots.ts';
import type { SlotMark } from '../model/server.ts';
import type { KeptSlot, LogicalSlot } from '../model/settings.ts';
import { isLasting, REVERSE_NAME } from './consumer-slots.ts';
import { isIgnored } from './ownership.ts';

/** From this version on, a standby invalidates a slot when replay removes catalog rows that it needs. */
export const DETECTS_CONFLICTS = 160_000;
export const HAS_FAILOVER_SLOTS = 170_000;
export const NOT_VERIFIED = 'the primary may have removed catalog rows that the copy needs';
export const LEFT_OVER = 'the primary no longer has a valid slot of that name';
export const OUTDATED = "it no longer matches the primary's slot in database, plugin or two_phase";

export interface SlotRow {
  readonly name: string;
  readonly type: string;
  readonly database: string | null;
  readonly plugin: string | null;
  readonly active: boolean;
  readonly lost: boolean;
  readonly failover: boolean;
  readonly synced: boolean;
  readonly temporary: boolean;
  /**
   * A subscription enables two_phase after its initial copy. A standby cannot change it, so such a copy has to be
   * replaced.
   */
  readonly twoPhase?: boolean;
  /** See `SlotFacts.listed`. */
  readonly listed?: boolean;
  /** See `SlotFacts.forkLsn`. */
  readonly forkLsn?: number | null;
  readonly catalogXmin: number | null;
  /** Null while the slot is being created. */
  readonly confirmedLsn: number | null;
  readonly mark: SlotMark | null;
}

export interface ServerSlots {
  readonly version: number;
  readonly inRecovery: boolean;
  readonly walLevel: string;
  readonly slots: readonly SlotRow[];
  /** Where the WAL of a primary ended after its slots were read. */
  readonly endLsn?: number | null;
}

export type SlotAction =
  | { readonly do: 'nothing' | 'adopt' | 'copy' }
  /** The primary notes that it has listed a consumer's slot. A promoted copy also loses its mark. */
  | { readonly do: 'release' }
  /** PostgreSQL's worker has yet to make a usable copy. */
  | { readonly do: 'synchronize' }
  /** PostgreSQL's worker has yet to drop its copy, and may sleep for 30 s. */
  | { readonly do: 'wake' }
  /**
   * Records that the slot's position is beyond the WAL, so that it skips changes. That is no longer visible once the
   * WAL has passed it.
   */
  | { readonly do: 'flag' }
  /** Checks whether the consumer had read beyond the point at which a promotion abandoned WAL. */
  | { readonly do: 'check'; readonly forkLsn: number }
  | { readonly do: 'create'; readonly slot: LogicalSlot }
  | { readonly do: 'advance'; readonly copy: SlotRow; readonly to: number }
  | { readonly do: 'drop'; readonly level: 'info' | 'warning' | 'error'; readonly why: string }
  | { readonly do: 'report'; readonly level: 'warning' | 'error'; readonly why: string };

const NOT_ADVANCED =
  'is not advanced and retains WAL on this standby: the primary has no matching, valid slot';
const NOTHING: SlotAction = { do: 'nothing' };

export function slotNamed(server: ServerSlots | null, name: string | null): SlotRow | undefined {
  return server?.slots.find((slot) => slot.name === name);
}

function matches(row: SlotRow, slot: KeptSlot | SlotRow): boolean {
  return !('plugin' in slot) || (row.database === slot.database && row.plugin === slot.plugin);
}

/** Whether the primary's slot is the kept one, and usable. */
export function isCopyable(row: SlotRow | undefined, slot: KeptSlot): boolean {
  if (row === undefined) return false;
  return matches(row, slot) && !row.failover && isUsable(row);
}

export function isUsable({ lost, temporary, confirmedLsn }: SlotRow): boolean {
  return !lost && !temporary && confirmedLsn !== null;
}

function isBeyondWal(row: SlotRow | undefined, primary: ServerSlots | null): boolean {
  return (row?.confirmedLsn ?? 0) > (primary?.endLsn ?? Infinity);
}

/** @param primary null: this server is the primary, or the primary has not answered */
export function planSlot(
  name: string,
  task: LogicalSlotsTask,
  local: ServerSlots,
  primary: ServerSlots | null,
): SlotAction {
  const own = slotNamed(local, name);
  const belongsToSession = own?.temporary && !own.synced;
  const roleHasChanged = local.inRecovery === (task.role === 'primary');
  if (belongsToSession || roleHasChanged) return NOTHING;
  const source = slotNamed(primary, name);
  const isFailover = local.inRecovery && (own?.failover || own?.synced || source?.failover);
  const action = isFailover
    ? forFailoverSlot(name, task, local, primary)
    : actionFor(name, task, local, primary);
  if (action.do === 'nothing' && isBeyondWal(own, local) && own?.forkLsn !== 0)
    return { do: 'flag' };
  if (action.do === 'nothing' && !local.inRecovery && own?.forkLsn != null)
    return { do: 'check', forkLsn: own.forkLsn };
  return action.do !== 'drop' || mayDrop(own, source, task) ? action : NOTHING;
}

/**
 * Whether the primary makes this kept slot a failover slot, so that its consumer gets no commit that the standbys lack.
 * That disconnects the consumer once, which neither a pause nor `ignore_slots` allows. An import follows its own slots.
 */
export function becomesFailoverSlot(
  name: string,
  task: LogicalSlotsTask,
  primary: ServerSlots | null,
): boolean {
  if (primary === null || primary.inRecovery || primary.version < HAS_FAILOVER_SLOTS) return false;
  if (!task.createsFailover || !task.mayDrop || task.others?.length === 0) return false;
  const [row, slot] = [slotNamed(primary, name), task.slots.find((kept) => kept.name === name)];
  if (row === undefined || slot === undefined || !isCopyable(row, slot)) return false;
  // The standbys would take over a position that skips changes.
  if (isBeyondWal(row, primary)) return false;
  return isLasting(name) && !REVERSE_NAME.test(name) && !isIgnored(row, task.ignore);
}

/** `ignore_slots` protects a slot, except in the three cases below. */
function mayDrop(
  own: SlotRow | undefined,
  source: SlotRow | undefined,
  task: LogicalSlotsTask,
): boolean {
  if (own === undefined || !task.mayDrop) return false;
  // A stale failover slot stops the synchronization of all slots.
  if (own.failover && source?.failover) return true;
  // The slot is only a copy, and its consumer has dropped the original.
  if (task.leftovers?.includes(own.name)) return true;
  // The slot is only a copy, and a new copy of the primary's slot will replace it.
  const isKept = task.slots.some(({ name }) => name === own.name);
  if (task.role === 'copies' && source && (own.mark || own.listed) && isKept) return true;
  return !isIgnored(own, task.ignore);
}

/** On a standby, where the slot or the primary's slot of that name is a failover slot. */
function forFailoverSlot(...[name, task, local, primary]: Parameters<typeof planSlot>): SlotAction {
  const own = slotNamed(local, name);
  const source = slotNamed(primary, name);
  if (own === undefined || own.temporary)
    return task.role === 'copies' && source && isUsable(source) ? { do: 'synchronize' } : NOTHING;
  // PostgreSQL does not synchronize slots in a cascade, so a synced slot would retain WAL for ever. Only a restart can
  // replace it by a copy that the daemon advances.
  if (own.synced && task.cascades && primary !== null) return { do: 'copy' };
  if (own.synced) return primary !== null && source === undefined ? { do: 'wake' } : NOTHING;
  if (own.active) return NOTHING;
  if (source !== undefined) return besideSource(own, source, task);
  if (task.unwanted.includes(name) && own.mark !== null && !task.watched?.includes(name))
    return { do: 'drop', level: 'info', why: 'this member keeps no logical slots' };
  if (primary === null) return NOTHING;
  // It may be the only slot left that has the consumer's position.
  if (task.slots.some((slot) => slot.name === name)) return warning(NOT_ADVANCED);
  return { do: 'drop', level: 'warning', why: 'the primary has no such failover slot' };
}

/** A slot that PostgreSQL does not synchronize, although it or the primary's slot is a failover slot. */
function besideSource(own: SlotRow, source: SlotRow, task: LogicalSlotsTask): SlotAction {
  if (!own.failover && own.mark === null && !own.listed)
    return warning(
      'has the name of a failover slot on the primary, which stops slot synchronization; drop it on this standby',
    );
  const same = (['failover', 'database', 'plugin', 'twoPhase'] as const).every(
    (key) => own[key] === source[key],
  );
  if (task.role === 'copies' && task.mayCascade && same && !own.lost && isUsable(source))
    return { do: 'advance', copy: own, to: source.confirmedLsn ?? 0 };
  return { do: 'drop', level: 'info', why: "it is not synchronized with the primary's slot" };
}

function actionFor(...[name, task, local, primary]: Parameters<typeof planSlot>): SlotAction {
  const slot = task.slots.find((configured) => configured.name === name);
  const own = slotNamed(local, name);
  const isKept = slot !== undefined && !task.unwanted.includes(name);
  if (isKept && task.role === 'primary') return onPrimary(slot, task, local);
  if (own?.active) return NOTHING;
  if (slot !== undefined && task.role === 'copies') return onStandby(slot, own, task, primary);
  if (!task.unwanted.includes(name)) return NOTHING;
  if (own?.failover && own.mark !== 'original') return NOTHING;
  if (task.leftovers?.includes(name)) return { do: 'drop', level: 'info', why: LEFT_OVER };
  if (slot === undefined || task.role === 'primary')
    return { do: 'drop', level: 'info', why: 'no entry of slots names it' };
  // It may be the only slot left that has the consumer's position.
  if (task.primary !== null && slotNamed(primary, name) === undefined) return NOTHING;
  return { do: 'drop', level: 'info', why: 'this member keeps no logical slots' };
}

function warning(why: string): SlotAction {
  return { do: 'report', level: 'warning', why };
}

function mismatch({ type, database, plugin }: SlotRow): SlotAction {
  const found =
    type === 'logical' ? `has database ${database} and plugin ${plugin}` : 'is physical';
  return warning(
    `is not managed: the existing slot of that name ${found}; drop that slot or correct the entry in slots`,
  );
}

/** PostgreSQL would start the consumer at the position of a new slot, without an error. */
export function notRecreated(state: string, remedy = 'create it'): SlotAction {
  const why = `${state} and is not recreated, because its consumer would miss changes; ${remedy} and resynchronize the consumer (docs/guide/replication-slots.md)`;
  return { do: 'report', level: 'error', why };
}

function onPrimary(slot: KeptSlot, task: LogicalSlotsTask, local: ServerSlots): SlotAction {
  const own = slotNamed(local, slot.name);
  const isListed = 'plugin' in slot;
  if (own === undefined) {
    if (!isListed) return NOTHING;
    if (Object.hasOwn(task.published, slot.name)) return notRecreated('is missing on the primary');
    if (local.walLevel === 'logical') return { do: 'create', slot };
    return warning('cannot be created until PostgreSQL is restarted with wal_level = logical');
  }
  if (!matches(own, slot)) return mismatch(own);
  if (own.lost) return notRecreated('is invalidated', 'drop it, create it');
  if (own.mark === 'unverified' && local.version < DETECTS_CONFLICTS)
    return task.mayDrop
      ? { do: 'drop', level: 'error', why: NOT_VERIFIED }
      : { do: 'report', level: 'error', why: `is unsafe to use: ${NOT_VERIFIED}` };
  if (own.mark === 'original' || own.confirmedLsn === null) return NOTHING;
  if (isListed) return { do: 'adopt' };
  return own.mark === null && own.listed ? NOTHING : { do: 'release' };
}

function onStandby(
  slot: KeptSlot,
  own: SlotRow | undefined,
  task: LogicalSlotsTask,
  primary: ServerSlots | null,
): SlotAction {
  const source = slotNamed(primary, slot.name);
  const usable = isCopyable(source, slot) && !isBeyondWal(source, primary);
  if (own === undefined) return usable ? { do: 'copy' } : NOTHING;
  const isSame = matches(own, usable && source ? source : slot);
  // A slot that differs from the primary's is replaced only if it is a copy. Any other belongs to a user.
  const isOutdated = isSame ? own.twoPhase !== source?.twoPhase : own.mark !== null || own.listed;
  if (usable && isOutdated) return { do: 'drop', level: 'info', why: OUTDATED };
  if (!isSame) return mismatch(own);
  if (own.lost) return { do: 'drop', level: 'warning', why: 'PostgreSQL has invalidated the copy' };
  if (primary !== null && !usable) return warning(NOT_ADVANCED);
  if (isBeyondWal(own, primary))
    return { do: 'drop', level: 'warning', why: "the copy's position is beyond the primary's WAL" };
  // `/status` also names slots that the primary has lost. Its position is therefore used only for a verified copy, and
  // any other copy waits for an answer from the primary itself.
  const published = own.mark === 'safe' || task.direct ? task.published[slot.name] : undefined;
  const to = source?.confirmedLsn ?? published;
  return to === undefined ? NOTHING : { do: 'advance', copy: own, to };
}

/** Transaction ids wrap around at 2^32. */
function isAtMost(xid: number | null, other: number | null): boolean {
  return xid !== null && other !== null && ((xid - other) | 0) <= 0;
}

/** Values of catalog_xmin. */
export interface Horizons {
  /** The copy's value, after it was advanced. */
  readonly copy: number | null;
  /** The value of the primary's logical slot. */
  readonly source: number | null;
  /** The value of the primary's physical slot that carries this standby's hot_standby_feedback. */
  readonly feedback: number | null;
  /**
   * The value of `source` at the time when the feedback was first seen to protect the copy. Null: that has not
   * happened.
   */
  readonly anchor: number | null;
}

/**
 * Decides whether the primary still has every catalog row that the copy needs. It has removed no row that its own slot
 * needs, and once the standby's feedback arrives, it removes none that the copy needs. A copy is therefore safe when
 * its catalog_xmin has reached the value that the primary's slot had when the feedback arrived.
 */
export function verifyCopy(
  mark: SlotMark | null,
  { copy, source, feedback, anchor }: Horizons,
): { readonly mark: SlotMark; readonly anchor: number | null } {
  if (isAtMost(feedback, copy)) {
    const first = anchor ?? source;
    return { mark: isAtMost(first, copy) ? 'safe' : 'unverified', anchor: first };
  }
  // After a leader change the feedback takes a moment, and the new primary's slot protects the rows until then.
  const intact = (mark === 'safe' || mark === 'original') && isAtMost(source, copy);
  return { mark: intact ? 'safe' : 'unverified', anchor: null };
}
