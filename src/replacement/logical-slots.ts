/** Takes the logical slots out of a data directory. Its server must be stopped. */
import { readFile, writeFile } from 'node:fs/promises';
import { endianness } from 'node:os';
import { dirname, join } from 'node:path';
import { makePrivateFolder, syncFolder } from '../base/files.ts';
import type { Log } from '../base/log/log.ts';
import { filesIn } from '../postgres/archive/wal-files.ts';
import { crc32c } from '../postgres/wal/controlbytes.ts';
import { deleteTree, renamePath } from './logged-files.ts';

/** Offsets in a slot's `state` file, PostgreSQL's ReplicationSlotOnDisk. */
const [CHECKSUM, CHECKSUMMED, DATABASE] = [4, 8, 80];

async function* logicalSlotsIn(
  data: string,
): AsyncGenerator<{ name: string; file: string; state: Buffer }> {
  const slots = join(data, 'pg_replslot');
  for (const name of (await filesIn(slots)).filter((one) => /^\w+$/.test(one))) {
    const file = join(slots, name, 'state');
    const state = await readFile(file);
    if (state.readUInt32LE(DATABASE) !== 0) yield { name, file, state };
  }
}

/**
 * Drops the logical slots of the data that a rollback returns to. A consumer would otherwise resume at its position in
 * the abandoned data, and miss changes without an error. This can be repeated after a crash.
 */
export async function dropLogicalSlots(data: string, log: Log): Promise<void> {
  for await (const { name, file } of logicalSlotsIn(data)) {
    const slot = dirname(file);
    log('warning', `dropping logical slot ${name}: its consumer may have read the abandoned data`);
    // PostgreSQL deletes a `.tmp` directory at startup.
    await deleteTree(`${slot}.tmp`, log);
    await renamePath(slot, `${slot}.tmp`, log);
    await syncFolder(dirname(slot));
  }
}

/**
 * From version 17 on, pg_upgrade fails for a logical slot that has changes left. Slots that the operator abandons are
 * therefore moved aside, and return if the upgrade is undone.
 *
 * Each logical slot is replaced by a physical one with the same restart_lsn and catalog_xmin. pg_upgrade runs the old
 * server, which would otherwise remove WAL and catalog rows that the slot needs.
 */
export async function moveSlotsAside(data: string, aside: string, log: Log): Promise<void> {
  await makePrivateFolder(aside);
  await syncFolder(dirname(aside));
  for await (const { name, file, state } of logicalSlotsIn(data)) {
    await renamePath(file, join(aside, name), log);
    await syncFolder(aside);
    state.writeUInt32LE(0, DATABASE);
    state[`writeUInt32${endianness()}`](crc32c(state.subarray(CHECKSUMMED)), CHECKSUM);
    await writeFile(file, state, { mode: 0o600 });
  }
}

/** Can be repeated after a crash. */
export async function restoreSlots(data: string, aside: string, log: Log): Promise<void> {
  for (const name of await filesIn(aside)) {
    const slot = join(data, 'pg_replslot', name);
    // The server drops a temporary slot when it starts.
    await makePrivateFolder(slot);
    await renamePath(join(aside, name), join(slot, 'state'), log);
    await syncFolder(slot);
  }
  await deleteTree(aside, log);
}
