/** Where a member keeps its WAL and tablespaces. A clone takes the source's data, but not its disk layout. */
import { cp, lstat, mkdir, readdir, readlink, rm, stat, symlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { syncFile, syncFolder } from '../../base/files.ts';
import type { Source } from '../exec/tool-progress.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { realDataDir } from './swap.ts';
import {
  isPostgresFile,
  removePostgresFiles,
  tablespaceMappings,
  walFolderOf,
} from './tablespaces.ts';

/** Links to directories outside the data directory, from a name such as `pg_wal` or `pg_tblspc/16384` to an absolute path. */
export type Layout = Readonly<Record<string, string>>;

const WAL = 'pg_wal';
const TABLESPACES = 'pg_tblspc';

export async function readLayout({ places }: Parts): Promise<Layout> {
  const dataDir = await realDataDir(places);
  const layout: Record<string, string> = {};
  for (const folder of ['', TABLESPACES]) {
    for (const name of await readdir(join(dataDir, folder)).catch(() => [])) {
      const link = await readlink(join(dataDir, folder, name)).catch(() => null);
      if (link === null) continue;
      const target = resolve(dataDir, folder, link);
      const isFile = (await stat(target).catch(() => null))?.isFile();
      if (!isFile && !target.startsWith(`${dataDir}/`)) layout[join(folder, name)] = target;
    }
  }
  return layout;
}

/** The layout, and the options that produce it with each clone method. */
export interface Placement {
  /** The links that the copy must have. */
  readonly layout: Layout;
  /** pg_basebackup's options, with those that the layout adds. */
  readonly basebackup: readonly string[];
  readonly pgbackrest: readonly string[];
}

/** @param options of pg_basebackup; where they name a directory, it replaces the member's former one */
export async function placementOf(
  { log }: Parts,
  source: Source | null,
  former: Layout,
  options: readonly string[],
): Promise<Placement> {
  const layout = Object.fromEntries(Object.entries(former).filter(([name]) => !isTablespace(name)));
  const basebackup = [...options];
  const pgbackrest: string[] = [];
  const walDir = options.flatMap((option) => walFolderOf(option) ?? []).at(-1);
  const formerWal = former[WAL];
  if (walDir !== undefined) layout[WAL] = resolve(walDir);
  // pg_basebackup refuses a directory that also holds other files. The WAL is then moved afterwards.
  else if (
    formerWal !== undefined &&
    (await readdir(formerWal).catch(() => [])).every(isPostgresFile)
  )
    basebackup.push(`--waldir=${formerWal}`);
  const mappings = tablespaceMappings(options);
  if (source === null || (mappings.size === 0 && !Object.keys(former).some(isTablespace)))
    return { layout: { ...former, ...layout }, basebackup, pgbackrest };
  const locations = await tablespacesOf(source).catch((error: unknown) => {
    log('warning', `cannot list the tablespaces of ${source.upstream.name}: ${messageOf(error)}`);
    return null;
  });
  if (locations === null) return { layout: { ...former, ...layout }, basebackup, pgbackrest };
  const escaped = (path: string): string => path.replaceAll('=', '\\=');
  for (const [oid, location] of Object.entries(locations)) {
    const name = join(TABLESPACES, oid);
    const target = mappings.get(location) ?? former[name];
    if (target === undefined) continue;
    layout[name] = resolve(target);
    pgbackrest.push(`--tablespace-map=${oid}=${resolve(target)}`);
    if (!mappings.has(location) && target !== location)
      basebackup.push(`--tablespace-mapping=${escaped(location)}=${escaped(target)}`);
  }
  return { layout, basebackup, pgbackrest };
}

const isTablespace = (name: string): boolean => name.startsWith(`${TABLESPACES}/`);

async function tablespacesOf(source: Source): Promise<Record<string, string>> {
  const answer = await source.query(
    `SELECT json_object_agg(oid, pg_tablespace_location(oid)) AS answer FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'`,
  );
  return JSON.parse(answer ?? '{}') as Record<string, string>;
}

/**
 * Gives a finished copy the links that it lacks, and warns about those that it cannot have.
 * @param cleared the directories that the clone may empty
 * @throws PostgresError the WAL directory holds WAL that is not the clone's to delete
 */
export async function applyLayout(
  { log }: Parts,
  folder: string,
  layout: Layout,
  cleared: readonly string[],
): Promise<void> {
  for (const [name, target] of Object.entries(layout)) {
    const path = join(folder, name);
    const found = await lstat(path).catch(() => null);
    const now = found?.isSymbolicLink() ? resolve(path, '..', await readlink(path)) : null;
    if (now === target || (found === null && isTablespace(name))) continue;
    if (found === null) await symlink(target, path);
    else if (name === WAL && now === null) {
      await moveWal(path, target, cleared);
      log('info', `pg_wal is linked to ${target}`);
    } else
      log(
        'warning',
        `${name} was linked to ${target}, but the clone put it in ${now ?? 'the data directory'}`,
      );
  }
  if (Object.keys(layout).length > 0) await syncFolder(folder);
}

/** WAL that outlived its data directory may not be archived yet, so only a reinitialize deletes it. */
export async function refuseLeftoverWal(target: string): Promise<void> {
  if ((await readdir(target).catch(() => [])).some(isPostgresFile))
    throw new PostgresError(
      `the WAL directory ${target} is not empty; empty it, or run "tenurectl reinit --force"`,
    );
}

async function moveWal(path: string, target: string, cleared: readonly string[]): Promise<void> {
  await mkdir(target, { recursive: true, mode: 0o700 });
  if (cleared.some((one) => resolve(one) === target)) await removePostgresFiles([target]);
  await refuseLeftoverWal(target);
  await cp(path, target, { recursive: true });
  for (const entry of await readdir(path, { recursive: true })) await syncFile(join(target, entry));
  await syncFolder(target);
  await rm(path, { recursive: true });
  await symlink(target, path);
}
