/**
 * What a clone from the backup repository does beyond a custom method. With pgBackRest's delta option it keeps the
 * member's files whose checksums match the backup, and overwrites the others in place.
 */
import { lstat, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { entriesOf, exists, readIfThere, syncFolder } from '../../base/files.ts';
import { removeTree } from '../../base/remove-tree.ts';
import type { Position } from '../../core/model/history.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import type { Parts } from '../parts.ts';
import { PostgresError, type Progress } from '../postgres.ts';
import { controlPath, withMinimumRecovery } from '../wal/controlbytes.ts';
import type { Layout, Placement } from './layout.ts';
import type { WorkMarker } from './markers.ts';
import { removePostgresFiles } from './tablespaces.ts';

/** The relations, and the file without which pgBackRest ignores the delta option. */
const REUSED: readonly string[] = ['base', 'PG_VERSION'];

export interface PlanRequest {
  readonly parts: Parts;
  readonly progress: Progress;
  readonly signal: AbortSignal;
  /** The operator has not asked for the repository, so it must be as safe as pg_basebackup, and faster. */
  readonly automatic: boolean;
  /** Unfinished work has left the data directory unusable, so it holds nothing to protect. */
  readonly isIncomplete: boolean;
}

export interface ReplicaPlan {
  readonly label: string;
  /** Options of `pgbackrest restore`. */
  readonly args: readonly string[];
  /** The oids of the backup's tablespaces. */
  readonly tablespaces: readonly string[];
  /** How far the archive continues the backup. */
  readonly end: Position;
  /** Reads that WAL. It needs the restored pg_control. @throws Error a standby could not replay it */
  checkWal(): Promise<void>;
  /** Called when all files of the backup have been restored. A delta restore reads only some of them. */
  readonly onRestored?: () => void;
}

/** Chooses the backup, and changes nothing. @throws Error none may be used */
export type ReplicaPlanner = (request: PlanRequest) => Promise<ReplicaPlan>;

/** What an unfinished pg_basebackup left is not reused, because there was a reason for that method. */
export async function hasReusableFiles(
  { places }: Parts,
  unfinished: WorkMarker | null,
): Promise<boolean> {
  if (unfinished !== null && unfinished.kind !== 'rewind' && !unfinished.program) return false;
  const found = await Promise.all(REUSED.map((name) => exists(join(places.dataDir, name))));
  return found.every(Boolean);
}

/** Where the pgBackRest backup starts from which the data directory was made. Null: it has another origin. */
export async function restoredFrom(dataDir: string): Promise<number | null> {
  const label =
    (await readIfThere(join(dataDir, 'backup_label'))) ??
    (await readIfThere(join(dataDir, 'backup_label.old')));
  const start = /^START WAL LOCATION: (\w+\/\w+).*^LABEL: pgBackRest/ms.exec(label ?? '')?.[1];
  return start === undefined ? null : parseLsn(start);
}

/** Why the member's directories must not be restored in place, or null. */
export async function deltaObstacle(
  { places }: Parts,
  { tablespaces }: ReplicaPlan,
  former: Layout,
  placement: Placement,
): Promise<string | null> {
  // A delta restore would overwrite whatever is at the backup's location, which may be another server's.
  const foreign = tablespaces.find(
    (oid) => !placement.pgbackrest.includes(`--tablespace-map=${oid}=${locationOf(former, oid)}`),
  );
  if (foreign !== undefined) return `this member has no directory for tablespace ${foreign} yet`;
  for (const name of await entriesOf(places.dataDir)) {
    const entry = await lstat(join(places.dataDir, name));
    if (entry.isDirectory() && entry.uid !== process.getuid?.())
      return `${name} in the data directory belongs to another user`;
  }
  return null;
}

const locationOf = (layout: Layout, oid: string): string | undefined => layout[`pg_tblspc/${oid}`];

/**
 * Removes all but the relations. pgBackRest would write through the hard links that keep the member's logs, and it
 * leaves a linked pg_wal alone. The marker must be on disk.
 */
export async function clearForDelta(
  { places: { dataDir } }: Parts,
  { tablespaces }: ReplicaPlan,
  { layout = {}, elsewhere = [] }: WorkMarker,
): Promise<void> {
  const remove = (name: string) => removeTree(join(dataDir, name));
  // Without pg_control, not even a manual start can run the rest (S8).
  await remove('global');
  await syncFolder(dataDir);
  for (const name of await entriesOf(dataDir)) if (!REUSED.includes(name)) await remove(name);
  const kept = tablespaces.map((oid) => locationOf(layout, oid));
  await removePostgresFiles(elsewhere.filter((path) => !kept.includes(resolve(path))));
}

/**
 * Sets the minimum recovery point, as pg_rewind does. Otherwise the standby would serve reads, and could be promoted,
 * with data as old as the backup.
 * @throws PostgresError pg_control has an unknown format
 */
export async function requireReplayTo({ places }: Parts, end: Position): Promise<void> {
  const path = controlPath(places.dataDir);
  const bytes = withMinimumRecovery(await readFile(path), end);
  if (bytes === null) throw new PostgresError(`${path} has an unknown format`);
  await writeFile(path, bytes, { flag: 'r+', flush: true });
}
