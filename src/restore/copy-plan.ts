/** Chooses the backup for a restore in place, and the directories for its copy. Changes nothing. */
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { readTablespaces, requireCatalog, timelineOf } from '../backup/catalog.ts';
import { chooseDatabase } from '../backup/earlier-systems.ts';
import { PgBackRest } from '../backup/pgbackrest.ts';
import { planRecovery, type RecoveryPlan } from '../backup/recover.ts';
import { requireRoom } from '../backup/room.ts';
import { targetText } from '../backup/target.ts';
import { exists } from '../base/files.ts';
import type { RestorePoint } from '../core/model/restore.ts';
import { readControl } from '../postgres/parts.ts';
import { type Layout, readLayout } from '../postgres/provision/layout.ts';
import { perDisk } from '../postgres/reserve/room.ts';
import { select } from '../replacement/inspect.ts';
import { deleteTree } from '../replacement/logged-files.ts';
import { taskOf } from './copy-server.ts';
import type { Work } from './record.ts';

export const ROOM_REMEDY = 'free some, or choose another --member';
export const OTHER_WAY =
  'restore into a new cluster with tenurectl backup restore --from (docs/recovery/new-cluster.md)';

const TABLESPACE_SIZES = `SELECT coalesce(json_object_agg(oid, pg_tablespace_size(oid)), '{}') AS sizes
  FROM pg_tablespace WHERE oid >= 16384`;

export interface CopyPlan {
  readonly recovery: RecoveryPlan;
  /** The links that the copy will have as the data directory. */
  readonly layout: Layout;
  readonly archivedTimeline: number;
}

/**
 * Opens the repository with a temporary configuration of pgBackRest. With the live one, a restore would empty the spool
 * of asynchronous archiving.
 */
export async function withRepository<T>(
  { context }: Work,
  use: (tool: PgBackRest) => Promise<T>,
): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'tenure-'));
  try {
    return await use(await PgBackRest.open(context.config(), folder));
  } finally {
    await deleteTree(folder, context.parts.log);
  }
}

/** @throws Error no backup leads to the target, or this member has no room for the copy */
export async function planCopy(
  work: Work,
  tool: PgBackRest,
  { target, backup: label }: Pick<RestorePoint, 'target' | 'backup'>,
  freedBytes = 0,
): Promise<CopyPlan> {
  const { parts, config } = work.context;
  const task = taskOf(work);
  const catalog = await requireCatalog(task, tool);
  const { systemIdentifier } = await readControl(parts);
  if (catalog.systemIdentifier !== Number(systemIdentifier))
    throw new Error(`stanza ${tool.stanza} belongs to another database system`);
  if (chooseDatabase(catalog, tool.stanza, target, label) !== catalog)
    throw new Error(
      `no backup since the last major upgrade leads to ${targetText(target)}; ${OTHER_WAY}`,
    );
  const recovery = await planRecovery(task, config(), tool, { target, label });
  const present = await readLayout(parts);
  const layout: Record<string, string> = present.pg_wal ? { pg_wal: present.pg_wal } : {};
  for (const { oid, destination } of await readTablespaces(task, tool, recovery.backup.label)) {
    const location = present[`pg_tblspc/${oid}`] ?? destination;
    if (!(await exists(location)))
      throw new Error(`the backup has a tablespace in ${location}; create that directory`);
    layout[`pg_tblspc/${oid}`] = location;
  }
  await requireRoomForCopy(work, layout, Math.max(0, recovery.backup.databaseBytes - freedBytes));
  return { recovery, layout, archivedTimeline: timelineOf(catalog.archive?.lastSegment ?? '0') };
}

/** The repository does not record the sizes of tablespaces, so their present sizes serve as an estimate. */
async function requireRoomForCopy({ context }: Work, layout: Layout, bytes: number): Promise<void> {
  const { parts } = context;
  const { sizes } = await select<{ sizes: Record<string, number> }>(parts, TABLESPACE_SIZES).catch(
    () => ({ sizes: null }),
  );
  let left = bytes;
  const linked = Object.entries(layout).map(([link, path]) => {
    const size = Math.min(left, sizes?.[basename(link)] ?? 0);
    left -= size;
    return { path, bytes: size };
  });
  for (const disk of await perDisk([{ path: parts.places.dataDir, bytes: left }, ...linked]))
    await requireRoom(disk.path, disk.bytes, ROOM_REMEDY, parts.places);
}
