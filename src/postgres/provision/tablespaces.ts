/** Finds and clears the tablespace and WAL directories outside the data directory, which pg_basebackup needs empty. */
import { readdir, readlink, realpath, rm, stat } from 'node:fs/promises';
import { isAbsolute, join, resolve } from 'node:path';
import { isMissing, readIfThere } from '../../base/files.ts';
import { allProcesses } from '../../base/proc.ts';
import { PostgresError } from '../postgres.ts';

/**
 * Segments, histories and folders of pg_wal, and what a server or a daemon that was killed was just writing there; the
 * folder that a version has in a tablespace.
 */
const OF_POSTGRESQL =
  /^(?:[0-9A-F]{24}(?:\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history|archive_status|summaries|xlogtemp\.\d+|RECOVERY(?:XLOG|HISTORY)|\.\d+\.\d+\.tenure-new|PG_\d+_\d+)$/;

export function isPostgresFile(name: string): boolean {
  return OF_POSTGRESQL.test(name);
}

/** Where the links of this data directory lead. */
export async function linkedParts(dataDir: string): Promise<readonly string[]> {
  const tablespaces = join(dataDir, 'pg_tblspc');
  const names = await readdir(tablespaces).catch(() => []);
  const links = [join(dataDir, 'pg_wal'), ...names.map((name) => join(tablespaces, name))];
  const targets = await Promise.all(links.map((link) => readlink(link).catch(() => null)));
  return targets.filter((target) => target !== null && isAbsolute(target)) as readonly string[];
}

/**
 * What a cluster of another major version keeps in a tablespace's folder of this data directory: two may share
 * one, as pg_upgrade leaves them. Null: nothing.
 */
export async function othersData(dataDir: string): Promise<string | null> {
  const own = (await readIfThere(join(dataDir, 'PG_VERSION')))?.trim();
  // Half of a copy: what was there before it had been looked at.
  if (own === undefined) return null;
  for (const path of await linkedParts(dataDir)) {
    const names = await readdir(path).catch(() => []);
    const other = names.find((name) => (/^PG_(\d+)_\d+$/.exec(name)?.[1] ?? own) !== own);
    if (other !== undefined) return join(path, other);
  }
  return null;
}

export function walFolderOf(option: string): string | undefined {
  return /^--waldir=(.+)$/.exec(option)?.[1];
}

/**
 * What people keep in the folder that pg_basebackup is told to put the WAL in: it wants that for itself. Null: nothing.
 */
export async function othersInWal(options: readonly string[]): Promise<string | null> {
  for (const option of options) {
    const path = walFolderOf(option);
    const names = path === undefined ? [] : await readdir(path).catch(() => []);
    const other = names.find((name) => !OF_POSTGRESQL.test(name) && name !== 'lost+found');
    if (path !== undefined && other !== undefined) return join(path, other);
  }
  return null;
}

/**
 * Folders that pg_basebackup is told to fill and that have nothing in them yet: what is there later is the copy's.
 * @param tablespaces of the source: they have the same place here, unless it is told others
 */
export async function emptyTargets(
  options: readonly string[],
  tablespaces: readonly string[],
): Promise<readonly string[]> {
  const { named } = configuredTargets(options);
  const found = await Promise.all(
    [...named, ...tablespaces].map(async (path) => ({ path, bare: await isBare(path) })),
  );
  return found.filter(({ bare }) => bare).map(({ path }) => path);
}

/** The directories that pg_basebackup's options name as targets, and the source's tablespaces that they relocate. */
export function configuredTargets(options: readonly string[]): {
  readonly named: readonly string[];
  readonly mapped: readonly string[];
} {
  const named = options.flatMap((option) => walFolderOf(option) ?? []);
  const mappings = tablespaceMappings(options);
  return { named: [...named, ...mappings.values()], mapped: [...mappings.keys()] };
}

/** From the source's directory to this member's. */
export function tablespaceMappings(options: readonly string[]): ReadonlyMap<string, string> {
  const mappings = new Map<string, string>();
  for (const option of options) {
    // OLD=NEW, where `\=` is no separator.
    const [, from, to] = /^--tablespace-mapping=((?:[^\\=]|\\.)+)=(.+)$/.exec(option) ?? [];
    if (from !== undefined && to !== undefined)
      mappings.set(resolve(from.replaceAll('\\=', '=')), to.replaceAll('\\=', '='));
  }
  return mappings;
}

/**
 * A path in a link, a marker or the configuration may lead to another server's files. Our own must be stopped.
 * @throws PostgresError a running server has its WAL or a tablespace in one of `paths`
 */
export async function refuseInUse(paths: readonly string[]): Promise<void> {
  if (paths.length === 0) return;
  const identity = (path: string): Promise<string | null> =>
    stat(path, { bigint: true }).then(
      ({ dev, ino }) => `${dev}:${ino}`,
      () => null,
    );
  const wanted = await Promise.all(paths.map(identity));
  for (const { pid, command } of allProcesses()) {
    if (!/postgres|postmaster/.test(command)) continue;
    const dataDir = `/proc/${pid}/cwd`;
    for (const part of [
      join(dataDir, 'pg_wal'),
      ...(await linkedParts(dataDir)).map((link) => `/proc/${pid}/root${link}`),
    ]) {
      const path = paths[wanted.indexOf((await identity(part)) ?? '')];
      if (path !== undefined)
        throw new PostgresError(
          `not clearing ${path}: a running PostgreSQL (pid ${pid}) uses it; give this member its own directory with waldir or tablespace-mapping in postgresql.basebackup`,
        );
    }
  }
}

async function isBare(path: string): Promise<boolean> {
  try {
    return (await readdir(path)).length === 0;
  } catch (error) {
    return isMissing(error);
  }
}

/** Removes what has a name of PostgreSQL's, and nothing else: people may share such folders. */
export async function emptyParts(paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    const names = await readdir(path).catch((error: unknown) => {
      if (isMissing(error)) return [];
      throw error;
    });
    const ours = names.filter((name) => OF_POSTGRESQL.test(name));
    for (const name of ours) await rm(join(path, name), { recursive: true, force: true });
  }
}

/** As {@link emptyParts}, but nothing that this data directory uses now. */
export async function emptyUnused(paths: readonly string[], dataDir: string): Promise<void> {
  await emptyParts(await unusedBy(paths, dataDir));
}

/** Those of `paths` that this data directory does not link to. */
export async function unusedBy(paths: readonly string[], dataDir: string): Promise<string[]> {
  const real = async (path: string): Promise<string> => await realpath(path).catch(() => path);
  const used = await Promise.all((await linkedParts(dataDir)).map(real));
  const unused: string[] = [];
  for (const path of paths) if (!used.includes(await real(path))) unused.push(path);
  return unused;
}
