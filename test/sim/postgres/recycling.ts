/**
 * The WAL that a server still has. PostgreSQL removes at each checkpoint what neither recovery nor a replication slot
 * nor wal_keep_size asks for. These checkpoints cost no event: what they have removed is reckoned whenever somebody
 * looks at the server, which its agent does all the time.
 */
import type { SqlFacts } from '../../../src/core/model/model.ts';
import { slotName } from '../../../src/core/model/names.ts';
import { type Postgres, PostgresError } from '../../../src/postgres/postgres.ts';
import { logicalFacts } from '../slots/slot.ts';
import type { Machine } from '../world.ts';

/** wal_keep_size, bytes: what clients write in 15 to 60 s. The agent asks for 128 MB, of servers that write more. */
const WAL_KEEP_SIZE = 64 * 1024;
/** checkpoint_timeout, on the same scale, ms. */
const CHECKPOINT_MS = 10_000;

/** An active slot goes along with what its standby has confirmed. */
export function moveActiveSlots({ disk, server }: Machine): void {
  for (const follower of server.followers()) {
    const confirmed = follower.confirmed();
    if (confirmed > 0) disk.slots.set(slotName(follower.name), confirmed);
  }
}

export function recycle(machine: Machine): void {
  const { disk, server, frozen } = machine;
  if (!server.alive || server.hung || frozen || disk.hangs !== null) return;
  moveActiveSlots(machine);
  const { head, end } = disk.wal;
  if (head !== null && head.at - disk.redo.at >= CHECKPOINT_MS)
    disk.redo = { lsn: end, at: head.at };
  let unneeded = Math.min(disk.redo.lsn, end - WAL_KEEP_SIZE);
  for (const kept of disk.slots.values()) unneeded = Math.min(unneeded, kept);
  disk.walFrom = Math.max(disk.walFrom, unneeded);
}

/** The position from which a standby would go on is among what is left; nothing may follow it yet. */
export function hasWal(machine: Machine, lsn: number): boolean {
  recycle(machine);
  return lsn >= machine.disk.walFrom;
}

/** It keeps WAL from the latest checkpoint on; one that is there already stays as it is. */
export function createSlot(machine: Machine, name: string): void {
  const { disk } = machine;
  if (disk.slots.has(name)) return;
  recycle(machine);
  if (disk.slotless) disk.firstWal = Math.max(disk.firstWal, disk.redo.lsn);
  disk.slotless = false;
  disk.slots.set(name, disk.redo.lsn);
}

/** As src/postgres/replication/slots.ts: slots in use are neither dropped nor advanced, none moves back, or beyond what is here. */
export function changeSlots(
  machine: Machine,
  { create, drop, renew = [], advance }: Parameters<Postgres['slots']>[0],
): void {
  const { disk, server } = machine;
  if (!server.alive) throw new PostgresError('slots: PostgreSQL does not run');
  recycle(machine);
  const active = activeSlots(machine);
  const idle = (name: string): boolean => !active.includes(name);
  for (const name of [...renew, ...drop].filter(idle)) disk.slots.delete(name);
  for (const name of [...create, ...renew]) createSlot(machine, name);
  for (const [name, lsn] of Object.entries(advance).filter(([slot]) => idle(slot))) {
    const from = disk.slots.get(name);
    if (from !== undefined && from < lsn && lsn <= disk.wal.end) disk.slots.set(name, lsn);
  }
}

export function slotFacts(machine: Machine): SqlFacts['slots'] {
  recycle(machine);
  const active = activeSlots(machine);
  const slots: SqlFacts['slots'][number][] = [];
  for (const [name, restartLsn] of machine.disk.slots)
    slots.push({ name, type: 'physical', active: active.includes(name), restartLsn });
  return machine.disk.logicalSlots.size === 0 ? slots : [...slots, ...logicalFacts(machine)];
}

function activeSlots({ server }: Machine): readonly string[] {
  return server.followers().map(({ name }) => slotName(name));
}
