/** A logical slot in a simulated data directory, and what a look at it shows. The servers are PostgreSQL 15. */
import type { SlotFacts, SlotMark } from '../../../src/core/model/server.ts';
import type { ServerSlots, SlotRow } from '../../../src/core/slots/logical-plan.ts';
import type { Machine } from '../world.ts';

export const VERSION = 150_020;
export const DATABASE = 'app';

/** What a consumer depends on besides the position. */
export interface Definition {
  plugin: string;
  twoPhase: boolean;
}

export interface LogicalSlot extends Definition {
  /** Null while it is being created. It also serves as the slot's catalog_xmin. */
  confirmedLsn: number | null;
  lost: boolean;
  /** The generation of the server in which a session holds the slot. */
  heldIn: number | null;
  /** The daemon's files beside the slot. */
  mark: SlotMark | null;
  listed: boolean;
  forkLsn: number | null;
}

export function newSlot(definition: Definition, confirmedLsn: number | null): LogicalSlot {
  const { plugin, twoPhase } = definition;
  const files = { mark: null, listed: false, forkLsn: null };
  return { plugin, twoPhase, confirmedLsn, lost: false, heldIn: null, ...files };
}

export function definitionOf({ plugin, twoPhase }: Definition): string {
  return `${DATABASE} ${plugin}${twoPhase ? ' two_phase' : ''}`;
}

export function isActive({ server }: Machine, { heldIn }: LogicalSlot): boolean {
  return heldIn === server.generation && server.stopping === null;
}

/** A slot that is being created ends with its session. */
export function slotsOn(machine: Machine): Map<string, LogicalSlot> {
  const { logicalSlots } = machine.disk;
  for (const [name, slot] of logicalSlots)
    if (slot.confirmedLsn === null && !isActive(machine, slot)) logicalSlots.delete(name);
  return logicalSlots;
}

/** What the HA loop's probe reads. */
export function logicalFacts(machine: Machine): SlotFacts[] {
  return [...slotsOn(machine)].map(([name, slot]) => ({
    name,
    type: 'logical',
    active: isActive(machine, slot),
    restartLsn: slot.lost ? null : slot.confirmedLsn,
    definition: definitionOf(slot),
    ...(slot.confirmedLsn !== null && { confirmedLsn: slot.confirmedLsn }),
    ...(slot.lost && { lost: true }),
    ...(slot.mark !== null && { mark: slot.mark }),
    ...(slot.listed && { listed: true }),
    ...(slot.forkLsn !== null && { forkLsn: slot.forkLsn }),
  }));
}

/** What the daemon's worker reads. */
export function serverSlots(machine: Machine): ServerSlots {
  const { inRecovery } = machine.server;
  const slots = [...slotsOn(machine)].map(([name, slot]): SlotRow => {
    const { heldIn: _heldIn, ...columns } = slot;
    const flags = { failover: false, synced: false, temporary: false };
    const kind = { name, type: 'logical', database: DATABASE, active: isActive(machine, slot) };
    return { ...kind, ...flags, ...columns, catalogXmin: slot.confirmedLsn };
  });
  const endLsn = inRecovery ? null : machine.disk.wal.end;
  return { version: VERSION, inRecovery, walLevel: 'logical', slots, endLsn };
}

/** As `IS_USABLE` in src/postgres/replication/logical-queries.ts. */
export function isUsableOn({ server }: Machine, slot: LogicalSlot | undefined): boolean {
  if (slot === undefined || slot.lost || slot.confirmedLsn === null) return false;
  if (!server.inRecovery) return true;
  return slot.confirmedLsn <= server.replay.position.end && (slot.mark ?? 'safe') === 'safe';
}
