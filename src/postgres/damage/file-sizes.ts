/**
 * Notices the files of relations that have become shorter or have vanished, also while the daemon was down.
 *
 * A table that has lost its end gives no error: a query just returns fewer rows, and a primary refills the lost pages on
 * every standby. The weekly scan is too late for that. VACUUM and DROP shorten files too, so each one is only a hint.
 */
import { open, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { exists } from '../../base/files.ts';
import type { Place } from '../../core/model/damage.ts';
import { failureOf, run, runOrThrow } from '../exec/run.ts';
import type { Parts } from '../parts.ts';
import { BLOCKS_PER_SEGMENT, type Hints } from './log-lines.ts';

const PAGE_BYTES = 8192;
const MOST_PLACES = 5000;
const FOLDERS = ['base', 'global', 'pg_tblspc'];
/** The main forks that have pages. PostgreSQL rebuilds the other forks. */
const MAIN_FORKS = ['-regex', String.raw`.*/[0-9]+\(\.[0-9]+\)?`, '-type', 'f', '-size', '+0'];

type Needed = Pick<Parts, 'places' | 'clock'>;

interface Shortened {
  readonly path: string;
  readonly before: number;
  /** 0 if the file is empty or gone. */
  readonly left: number;
}

const storedListing = ({ places }: Needed): string => join(places.stateDir, 'file-sizes');

/** The new sizes replace the stored ones after `check` has returned, so a restart of the daemon loses no hint. */
export async function compareFileSizes(
  parts: Needed,
  check: (hints: Hints) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const present = await list(parts, 'new', signal);
  const places: Place[] = [];
  for await (const file of shortened(storedListing(parts), present))
    if (places.push(...lostPages(file)) >= MOST_PLACES) break;
  await check({ places, isVague: places.length >= MOST_PLACES });
  await rename(present, storedListing(parts));
}

export async function hasShortenedFiles(parts: Needed, signal: AbortSignal): Promise<boolean> {
  if (!(await exists(storedListing(parts)))) return false;
  return await isAnyShort(storedListing(parts), await list(parts, 'new', signal));
}

/** Stores the present sizes, unless that would lose the hint of a file that nobody has checked yet. */
export async function storeFileSizes(parts: Needed, signal: AbortSignal): Promise<void> {
  const present = await list(parts, 'last', signal);
  if (await isAnyShort(storedListing(parts), present)) await rm(present);
  else await rename(present, storedListing(parts));
}

/** Whether a file has lost only some of its pages. DROP and TRUNCATE leave none, and are much more common than damage. */
async function isAnyShort(before: string, after: string): Promise<boolean> {
  for await (const { left } of shortened(before, after)) if (left > 0) return true;
  return false;
}

/** Node.js would need seconds and much of its heap for the files of 50,000 tables. @returns the sorted listing's path */
async function list(parts: Needed, suffix: string, signal: AbortSignal): Promise<string> {
  const { places, clock } = parts;
  const listing = `${storedListing(parts)}.${suffix}`;
  // find would create it with the mode that the umask allows.
  await writeFile(listing, '', { mode: 0o600 });
  const args = ['-L', ...FOLDERS, ...MAIN_FORKS, '-fprintf', listing, String.raw`%p %s\n`];
  const listed = await run({ file: 'find', args, cwd: places.dataDir, clock, signal });
  // A running server may remove a file meanwhile.
  const faults = listed.stderr.replace(/^.*No such file or directory$/gm, '').trim();
  if (listed.exitCode === null || faults !== '') throw new Error(failureOf(listed));
  await runOrThrow({
    file: 'sort',
    args: ['-T', places.stateDir, '-o', listing, listing],
    clock,
    signal,
  });
  return listing;
}

async function* shortened(earlier: string, present: string): AsyncGenerator<Shortened> {
  if (!(await exists(earlier))) return;
  const later = sizesIn(present);
  try {
    let { value: now } = await later.next();
    for await (const { path, bytes: before } of sizesIn(earlier)) {
      while (now !== undefined && now.path < path) now = (await later.next()).value;
      const left = now?.path === path ? now.bytes : 0;
      if (left < before) yield { path, before, left };
    }
  } finally {
    await later.return(undefined);
  }
}

/** The first, the middle and the last of them, because any one may have been empty, which proves nothing. */
function lostPages({ path, before, left }: Shortened): Place[] {
  const [file = path, segment = 0] = path.split(/\.(?=\d+$)/);
  const blocks = [left, (left + before) / 2, before - 1].map((at) => Math.floor(at / PAGE_BYTES));
  return [...new Set(blocks)].map((block) => ({
    file,
    block: Number(segment) * BLOCKS_PER_SEGMENT + block,
  }));
}

async function* sizesIn(
  listing: string,
): AsyncGenerator<{ path: string; bytes: number }, undefined> {
  await using file = await open(listing);
  for await (const line of file.readLines()) {
    const [path = '', bytes] = line.split(' ');
    yield { path, bytes: Number(bytes) };
  }
}
