/** The directories of logical slots in `pg_replslot`. */

import { chmod, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileMode, readIfThere, syncFolder, writeAtomically } from '../../base/files.ts';
import type { SlotMark, SlotsOnDisk } from '../../core/model/server.ts';
import { isLogical, slotDefinition, slotFlags } from './slot-state.ts';

/**
 * The file that holds a slot's `SlotMark`. It is in the slot's directory, so it disappears with the slot and is in no
 * backup.
 */
export const MARK_FILE = 'tenure';

/** The mark, for a row of `pg_replication_slots`. */
export const MARK_SQL = `CASE WHEN slot_type = 'logical'
  THEN pg_read_file('pg_replslot/' || slot_name || '/${MARK_FILE}', 0, 16, true) END`;

/**
 * An empty file that stands for `SlotFacts.listed`. It is independent of the mark.
 */
const LISTED_FILE = 'tenure.listed';

/** `SlotFacts.listed`, for a row of `pg_replication_slots`. */
export const LISTED_SQL = `CASE WHEN slot_type = 'logical'
  THEN pg_read_file('pg_replslot/' || slot_name || '/${LISTED_FILE}', 0, 1, true) END IS NOT NULL`;

/** Holds `SlotFacts.forkLsn` in decimal. The operator clears the error by emptying it, which SQL can do. */
export const FORK_FILE = 'tenure.fork';

/** The fork's LSN or null, for a row of `pg_replication_slots`. Damaged content reads as 0. */
export const FORK_SQL = `CASE WHEN slot_type = 'logical' THEN ('0' || substring(nullif(
  pg_read_file('pg_replslot/' || slot_name || '/${FORK_FILE}', 0, 18, true), '') FROM '^[0-9]*'))::bigint END`;

function pathOf(dataDir: string, ...names: readonly string[]): string {
  return join(dataDir, 'pg_replslot', ...names);
}

export async function slotsOnDisk(dataDir: string): Promise<readonly string[]> {
  return (await readdir(pathOf(dataDir))).filter((name) => !name.includes('.'));
}

export async function logicalSlotsOnDisk(dataDir: string): Promise<SlotsOnDisk> {
  const slots = new Map<string, string | null>();
  for (const name of await slotsOnDisk(dataDir)) {
    const state = await readState(dataDir, name);
    if (isLogical(state)) slots.set(name, slotDefinition(state));
  }
  return slots;
}

export async function writeMark(
  dataDir: string,
  name: string,
  mark: SlotMark | null,
): Promise<void> {
  const path = pathOf(dataDir, name, MARK_FILE);
  if (mark === null) await rm(path, { force: true });
  else await writeAtomically(path, mark, await fileMode(dataDir));
}

export async function writeListed(dataDir: string, name: string): Promise<void> {
  await writeAtomically(pathOf(dataDir, name, LISTED_FILE), '', await fileMode(dataDir));
}

export async function writeFork(dataDir: string, name: string, lsn: number | null): Promise<void> {
  const path = pathOf(dataDir, name, FORK_FILE);
  if (lsn === null) await rm(path, { force: true });
  else await writeAtomically(path, String(lsn), await fileMode(dataDir));
}

export async function readState(dataDir: string, name: string): Promise<Buffer> {
  return await readFile(pathOf(dataDir, name, 'state'));
}

/** PostgreSQL must be stopped. At startup it removes the `state.tmp` that an interruption leaves. */
export async function replaceState(dataDir: string, name: string, state: Buffer): Promise<void> {
  const path = pathOf(dataDir, name, 'state');
  await writeFile(`${path}.tmp`, state, { mode: await fileMode(dataDir), flush: true });
  await rename(`${path}.tmp`, path);
}

/** PostgreSQL must be stopped. At startup it removes the `.tmp` directory that an interruption leaves. */
export async function installCopy(dataDir: string, name: string, state: Buffer): Promise<void> {
  const mode = await fileMode(dataDir);
  const draft = pathOf(dataDir, `${name}.tmp`);
  await rm(draft, { recursive: true, force: true });
  await mkdir(draft);
  await chmod(draft, mode === 0o600 ? 0o700 : 0o750);
  await writeFile(join(draft, 'state'), state, { mode, flush: true });
  if (!slotFlags(state)?.failover) await writeMark(dataDir, `${name}.tmp`, 'unverified');
  await rename(draft, pathOf(dataDir, name));
  await syncFolder(pathOf(dataDir));
}

export async function isCopy(dataDir: string, name: string): Promise<boolean> {
  const mark = await readIfThere(pathOf(dataDir, name, MARK_FILE));
  if (mark === 'safe' || mark === 'unverified') return true;
  return slotFlags(await readState(dataDir, name))?.synced === true;
}

/** PostgreSQL must be stopped, and deletes the renamed directory at startup. */
export async function removeCopy(dataDir: string, name: string): Promise<void> {
  await rename(pathOf(dataDir, name), pathOf(dataDir, `${name}.tmp`));
}
