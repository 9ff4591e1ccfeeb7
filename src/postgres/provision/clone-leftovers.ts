/** WAL and tablespace directories that outlived their data directory, and that pg_basebackup refuses to fill. */
import { randomUUID } from 'node:crypto';
import { mkdir, open, readdir, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { endianness } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { syncFolder } from '../../base/files.ts';
import type { Source } from '../exec/tool-progress.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { basebackupVersion } from './basebackup.ts';
import { configuredTargets, isPostgresFile, refuseInUse, unusedBy } from './tablespaces.ts';

/** Of xlp_sysid in the first page header of a WAL segment. */
const SYSTEM_IDENTIFIER_OFFSET = 24;

interface Request {
  readonly parts: Parts;
  readonly source: Source;
  readonly facts: { readonly systemIdentifier: string };
}

/**
 * The directories that a reinitialize may clear. A tablespace has no system identifier, so the files at a path that
 * only the source names may be those of another server, which is stopped. They are moved aside instead.
 * @param options of pg_basebackup
 * @param tablespaces locations on the source
 * @param own directories that this member is known to have filled
 * @throws PostgresError one belongs to another server, or cannot be moved aside
 */
export async function clearableTargets(
  request: Request,
  options: readonly string[],
  tablespaces: readonly string[],
  own: readonly string[],
): Promise<readonly string[]> {
  const known = [...configuredTargets(options).named, ...own];
  const paths = await leftoverTargets(request, options, tablespaces);
  for (const path of paths) if (!known.includes(path)) await moveAside(request, path);
  return paths.filter((path) => known.includes(path));
}

/** @throws PostgresError one belongs to another server */
async function leftoverTargets(
  request: Request,
  options: readonly string[],
  tablespaces: readonly string[],
): Promise<readonly string[]> {
  const { named, mapped } = configuredTargets(options);
  const inherited = tablespaces.filter((path) => !mapped.includes(path));
  const found: string[] = [];
  for (const path of await unusedBy([...named, ...inherited], request.parts.places.dataDir)) {
    const names = (await readdir(path).catch(() => [])).filter(isPostgresFile);
    if (names.length === 0) continue;
    await refuseInUse([path]);
    const reason =
      (await foreignContents(request, path, names)) ??
      (inherited.includes(path) ? await sharedWithSource(request.source, path) : null);
    if (reason !== null)
      throw new PostgresError(
        `not clearing ${path}: ${reason}; empty it yourself, or choose another directory with waldir or tablespace-mapping in postgresql.basebackup`,
      );
    found.push(path);
  }
  return found;
}

/**
 * For an automatic clone without a data directory: renames left-over tablespaces instead of deleting them (rule S7),
 * because the data directory may merely be unmounted.
 * Leaves everything alone if one belongs to another server, or if WAL is left over too, which may not be archived yet.
 * @throws PostgresError one cannot be renamed
 */
export async function moveTablespacesAside(
  request: Request,
  options: readonly string[],
  tablespaces: readonly string[],
): Promise<void> {
  const { log } = request.parts;
  const paths = await leftoverTargets(request, options, tablespaces).catch((error: unknown) => {
    log('warning', messageOf(error));
    return [];
  });
  const contents = await Promise.all(paths.map((path) => readdir(path)));
  if (!contents.flat().every((name) => /^PG_\d+_\d+$/.test(name))) return;
  for (const path of paths) await moveAside(request, path);
}

async function moveAside({ parts: { clock, log } }: Request, path: string): Promise<void> {
  const aside = `${resolve(path)}.left-over.${clock.wall().toISOString().replace(/[-:.]/g, '')}`;
  try {
    await mkdir(aside, { mode: 0o700 });
    for (const name of (await readdir(path)).filter(isPostgresFile))
      await rename(join(path, name), join(aside, name));
    for (const folder of [aside, path, dirname(aside)]) await syncFolder(folder);
  } catch (error) {
    await rmdir(aside).catch(() => undefined);
    throw new PostgresError(
      `the tablespace directory ${path} is not empty, and its files cannot be moved aside (${messageOf(error)}); empty it if no other server uses it`,
    );
  }
  log(
    'warning',
    `moved the files in ${path} to ${aside}: this member's data directory does not use them, and the clone needs an empty tablespace directory; delete them if no other server needs them`,
  );
}

async function foreignContents(
  { parts, facts }: Request,
  path: string,
  names: readonly string[],
): Promise<string | null> {
  for (const name of names) {
    const version = /^PG_(\d+)_/.exec(name)?.[1];
    if (version !== undefined && Number(version) !== (await basebackupVersion(parts)))
      return `it holds a tablespace of PostgreSQL ${version}`;
    if (!/^[0-9A-F]{24}$/.test(name)) continue;
    const identifier = await systemIdentifierOf(join(path, name));
    if (identifier !== '0' && identifier !== facts.systemIdentifier)
      return `it holds WAL of another cluster (system identifier ${identifier})`;
  }
  return null;
}

/** '0' for a segment that was never written. */
async function systemIdentifierOf(segment: string): Promise<string> {
  await using file = await open(segment);
  const { buffer } = await file.read(Buffer.alloc(8), 0, 8, SYSTEM_IDENTIFIER_OFFSET);
  return String(endianness() === 'LE' ? buffer.readBigUInt64LE() : buffer.readBigUInt64BE());
}

/** On a shared volume the same path is the source's live tablespace: the source then sees a file created here. */
async function sharedWithSource(source: Source, path: string): Promise<string | null> {
  const probe = `.tenure-probe.${randomUUID()}`;
  await writeFile(join(path, probe), '');
  try {
    const seen = await source.query(
      `SELECT count((pg_stat_file('pg_tblspc/' || oid || '/${probe}', true)).size) AS answer FROM pg_tablespace`,
    );
    return seen === '0' ? null : `${source.upstream.name} uses the same directory`;
  } catch (error) {
    return `cannot check whether ${source.upstream.name} uses it (${messageOf(error)})`;
  } finally {
    await rm(join(path, probe), { force: true });
  }
}
