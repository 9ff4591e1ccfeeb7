/**
 * Finds the entries of a data directory that the daemon's user may not read or write. pg_rewind and pg_basebackup copy
 * every file, also those that PostgreSQL itself never opens.
 */
import { constants } from 'node:fs';
import { access, lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { entriesOf } from '../../base/files.ts';
import type { InaccessibleFile } from '../../protocol/diagnostics.ts';
import { failureOf, run } from '../exec/run.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { PostgresError } from '../postgres.ts';

/** An empty directory needs no change. Links are skipped, as pg_basebackup does. */
const INACCESSIBLE = `( -type f ( ! -readable -o ! -writable )
  -o -type d ( ! -readable -o ! -executable -o ! -writable ! -empty ) ) -print0 -prune`.split(
  /\s+/,
);
/** Reaches each database's directory in `base` and in a tablespace, but not its files. */
const ABOVE_TABLES = ['-maxdepth', '2'];
const MOST = 100;

/**
 * A child process walks the tree, because that is many times cheaper for the files of thousands of tables.
 * @param deeper what an earlier search has found. With it, only these are checked again among the databases' files.
 * @throws PostgresError the search could not run
 */
export async function inaccessibleFiles(
  parts: Pick<Parts, 'places' | 'clock' | 'configuration'>,
  deeper?: readonly InaccessibleFile[],
): Promise<InaccessibleFile[]> {
  const { places, clock } = parts;
  const result = await run({
    file: 'find',
    args: [
      '-H',
      places.dataDir,
      ...(await linksIn(places.dataDir)),
      ...(deeper ? ABOVE_TABLES : []),
      ...INACCESSIBLE,
    ],
    clock,
    stallMs: timeoutsOf(parts).stallMs,
  });
  // find also exits with 1 if PostgreSQL has deleted a directory meanwhile.
  if (result.exitCode === null || /unknown predicate|unrecognized/.test(result.stderr))
    throw new PostgresError(failureOf(result));
  const found = result.stdout.split('\0').filter((path) => path.startsWith(places.dataDir));
  const paths = [...new Set([...found, ...(deeper ?? []).map(({ path }) => path)])];
  return (await Promise.all(paths.sort().slice(0, MOST).map(examine))).flat();
}

async function linksIn(dataDir: string): Promise<string[]> {
  const tablespaces = await entriesOf(join(dataDir, 'pg_tblspc')).catch(() => []);
  const links: string[] = [];
  for (const name of ['pg_wal', ...tablespaces.map((oid) => join('pg_tblspc', oid))]) {
    const path = join(dataDir, name);
    if ((await lstat(path).catch(() => null))?.isSymbolicLink()) links.push(`${path}/`);
  }
  return links;
}

/** To find, a file that was deleted meanwhile is unreadable too. */
async function examine(path: string): Promise<InaccessibleFile[]> {
  const entry = await lstat(path).catch(() => null);
  if (entry === null) return [];
  const isDenied = (mode: number): Promise<boolean> =>
    access(path, entry.isDirectory() ? mode | constants.X_OK : mode).then(
      () => false,
      (error: NodeJS.ErrnoException) => error.code !== 'ENOENT',
    );
  const readable = !(await isDenied(constants.R_OK));
  if (readable && !(await isDenied(constants.W_OK))) return [];
  const owned = entry.uid === process.geteuid?.();
  return [{ path, directory: entry.isDirectory(), owned, readable }];
}

/** Such as a key with mode 0400. The daemon itself makes it writable for a rewind. */
export const isOwnReadOnly = ({ owned, readable, directory }: InaccessibleFile): boolean =>
  owned && readable && !directory;
