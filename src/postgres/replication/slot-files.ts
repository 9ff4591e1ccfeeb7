/** The directories of logical slots in `pg_replslot`. */
import { chmod, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileMode, readIfThere, syncFolder, writeAtomically } from '../../base/files.ts';
import type { SlotMark } from '../../core/model/server.ts';

/** It lives in the slot's directory, so that it disappears with the slot and no backup contains it. */
const MARK_FILE = 'tenure';

/** The mark, for a row of `pg_replication_slots`. */
export const MARK_SQL = `CASE WHEN slot_type = 'logical'
  THEN pg_read_file('pg_replslot/' || slot_name || '/${MARK_FILE}', 0, 16, true) END`;

function pathOf(dataDir: string, ...names: readonly string[]): string {
  return join(dataDir, 'pg_replslot', ...names);
}

export async function slotsOnDisk(dataDir: string): Promise<readonly string[]> {
  return (await readdir(pathOf(dataDir))).filter((name) => !name.includes('.'));
}

export async function writeMark(dataDir: string, name: string, mark: SlotMark): Promise<void> {
  await writeAtomically(pathOf(dataDir, name, MARK_FILE), mark, await fileMode(dataDir));
}

/** PostgreSQL must be stopped. At startup it removes the `.tmp` directory that an interruption leaves. */
export async function installCopy(dataDir: string, name: string, state: Buffer): Promise<void> {
  const mode = await fileMode(dataDir);
  const draft = pathOf(dataDir, `${name}.tmp`);
  await rm(draft, { recursive: true, force: true });
  await mkdir(draft);
  await chmod(draft, mode === 0o600 ? 0o700 : 0o750);
  await writeFile(join(draft, 'state'), state, { mode, flush: true });
  await writeMark(dataDir, `${name}.tmp`, 'unverified');
  await rename(draft, pathOf(dataDir, name));
  await syncFolder(pathOf(dataDir));
}

export async function isCopy(dataDir: string, name: string): Promise<boolean> {
  const mark = await readIfThere(pathOf(dataDir, name, MARK_FILE));
  return mark === 'safe' || mark === 'unverified';
}

/** PostgreSQL must be stopped, and deletes the renamed directory at startup. */
export async function removeCopy(dataDir: string, name: string): Promise<void> {
  await rename(pathOf(dataDir, name), pathOf(dataDir, `${name}.tmp`));
}
