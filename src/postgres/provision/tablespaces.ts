/** Finds and clears the tablespace and WAL directories outside the data directory, which pg_basebackup needs empty. */
import { readdir, readlink, realpath, stat } from 'node:fs/promises';
import { isAbsolute, join, resolve } from 'node:path';
import { entriesOf, isMissing, readIfThere, unlessMissing } from '../../base/files.ts';
import { allProcesses } from '../../base/proc.ts';
import { removeTree } from '../../base/remove-tree.ts';
import { PostgresError } from '../postgres.ts';

/**
 * The entries of pg_wal, including temporary files of a killed server or daemon, and a tablespace's version
 * directory.
 */
const POSTGRES_FILE =
  /^(?:[0-9A-F]{24}(?:\.partial|\.[0-9A-F]{8}\.backup)?|[0-9A-F]{8}\.history|archive_status|summaries|xlogtemp\.\d+|RECOVERY(?:XLOG|HISTORY)|\.\d+\.\d+\.tenure-new|PG_\d+_\d+)$/;

export function isPostgresFile(name: string): boolean {
  return POSTGRES_FILE.test(name);
}

/** The absolute targets of the pg_wal and tablespace links. */
export async function linkedDirectories(dataDir: string): Promise<readonly string[]> {
  const tablespaces = join(dataDir, 'pg_tblspc');
  const names = await readdir(tablespaces).catch(() => []);
  const links = [join(dataDir, 'pg_wal'), ...names.map((name) => join(tablespaces, name))];
  const targets = await Promise.all(links.map((link) => readlink(link).catch(() => null)));
  return targets.filter((target) => target !== null && isAbsolute(target)) as readonly string[];
}

/** A directory of another major version in one of the tablespaces, as pg_upgrade leaves them, or null. */
export async function otherVersionData(dataDir: string): Promise<string | null> {
  const own = (await readIfThere(join(dataDir, 'PG_VERSION')))?.trim();
  // This is a partial copy. The check was made before it began.
  if (own === undefined) return null;
  for (const path of await linkedDirectories(dataDir)) {
    const names = await readdir(path).catch(() => []);
    const other = names.find((name) => (/^PG_(\d+)_\d+$/.exec(name)?.[1] ?? own) !== own);
    if (other !== undefined) return join(path, other);
  }
  return null;
}

export function walFolderOf(option: string): string | undefined {
  return /^--waldir=(.+)$/.exec(option)?.[1];
}

/** A file that is not PostgreSQL's in the `--waldir` directory, which pg_basebackup needs empty, or null. */
export async function foreignFileInWalDir(options: readonly string[]): Promise<string | null> {
  for (const option of options) {
    const path = walFolderOf(option);
    const names = path === undefined ? [] : await readdir(path).catch(() => []);
    const other = names.find((name) => !POSTGRES_FILE.test(name) && name !== 'lost+found');
    if (path !== undefined && other !== undefined) return join(path, other);
  }
  return null;
}

/**
 * The target directories of pg_basebackup that are still empty, so that their later contents belong to the copy.
 * @param tablespaces the source's locations, which apply here too unless they are mapped
 */
export async function emptyTargets(
  options: readonly string[],
  tablespaces: readonly string[],
): Promise<readonly string[]> {
  const { named } = configuredTargets(options);
  const found = await Promise.all(
    [...named, ...tablespaces].map(async (path) => ({ path, bare: await isEmptyOrMissing(path) })),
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
      ...(await linkedDirectories(dataDir)).map((link) => `/proc/${pid}/root${link}`),
    ]) {
      const path = paths[wanted.indexOf((await identity(part)) ?? '')];
      if (path !== undefined)
        throw new PostgresError(
          `not clearing ${path}: a running PostgreSQL (pid ${pid}) uses it; give this member its own directory with waldir or tablespace-mapping in postgresql.basebackup`,
        );
    }
  }
}

async function isEmptyOrMissing(path: string): Promise<boolean> {
  return await readdir(path).then((names) => names.length === 0, isMissing);
}

/** Removes only PostgreSQL's files, because these directories may be shared. */
export async function removePostgresFiles(paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    const names = await entriesOf(path);
    const ours = names.filter((name) => POSTGRES_FILE.test(name));
    for (const name of ours) await removeTree(join(path, name));
  }
}

/** As {@link removePostgresFiles}, but nothing that this data directory uses now. */
export async function emptyUnused(paths: readonly string[], dataDir: string): Promise<void> {
  await removePostgresFiles(await unusedBy(paths, dataDir));
}

/**
 * Those of `paths` that this data directory does not link to. The callers delete what is in them, so unlike
 * {@link linkedDirectories} this never takes a link that cannot be read for a missing one (rule S4).
 * @throws any I/O error
 */
export async function unusedBy(paths: readonly string[], dataDir: string): Promise<string[]> {
  if (paths.length === 0) return [];
  const tablespaces = join(dataDir, 'pg_tblspc');
  const names = await entriesOf(tablespaces);
  const links = [join(dataDir, 'pg_wal'), ...names.map((name) => join(tablespaces, name))];
  const real = (path: string): Promise<string | null> => realpath(path).catch(unlessMissing);
  const used = await Promise.all(links.map(real));
  const unused: string[] = [];
  for (const path of paths) if (!used.includes((await real(path)) ?? path)) unused.push(path);
  return unused;
}
