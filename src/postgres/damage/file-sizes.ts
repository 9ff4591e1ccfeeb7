/**
 * Notices the files of relations that have become shorter or have vanished, also while the daemon was down.
 *
 * A table that has lost its end gives no error: a query just returns fewer rows, and a primary refills the lost pages on
 * every standby. The weekly scan is too late for that. VACUUM and DROP shorten files too, so each one is only a hint.
 */
import { open, rename } from 'node:fs/promises';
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

/** The new sizes replace the stored ones after `check` has returned, so a restart of the daemon loses no hint. */
export async function compareFileSizes(
  { places, clock }: Pick<Parts, 'places' | 'clock'>,
  check: (hints: Hints) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  const stored = join(places.stateDir, 'file-sizes');
  const present = `${stored}.new`;
  // Node.js would need seconds and much of its heap for the files of 50,000 tables.
  const args = ['-L', ...FOLDERS, ...MAIN_FORKS, '-fprintf', present, String.raw`%p %s\n`];
  const listed = await run({ file: 'find', args, cwd: places.dataDir, clock, signal });
  // A running server may remove a file meanwhile.
  const faults = listed.stderr.replace(/^.*No such file or directory$/gm, '').trim();
  if (listed.exitCode === null || faults !== '') throw new Error(failureOf(listed));
  const sort = ['-T', places.stateDir, '-o', present, present];
  await runOrThrow({ file: 'sort', args: sort, clock, signal });
  if (await exists(stored)) await check(await shortened(stored, present));
  await rename(present, stored);
}

async function shortened(before: string, after: string): Promise<Hints> {
  const places: Place[] = [];
  const later = sizesIn(after);
  try {
    let { value: now } = await later.next();
    for await (const { path, bytes } of sizesIn(before)) {
      while (now !== undefined && now.path < path) now = (await later.next()).value;
      const left = now?.path === path ? now.bytes : 0;
      if (left >= bytes) continue;
      if (places.length >= MOST_PLACES) return { places, isVague: true };
      const [file = path, segment = 0] = path.split(/\.(?=\d+$)/);
      const start = Number(segment) * BLOCKS_PER_SEGMENT;
      // Any one of the lost pages may have been empty, which proves nothing.
      const blocks = new Set(
        [left, (left + bytes) / 2, bytes - 1].map((at) => Math.floor(at / PAGE_BYTES)),
      );
      for (const block of blocks) places.push({ file, block: start + block });
    }
    return { places, isVague: false };
  } finally {
    await later.return(undefined);
  }
}

async function* sizesIn(
  listing: string,
): AsyncGenerator<{ path: string; bytes: number }, undefined> {
  const file = await open(listing);
  try {
    for await (const line of file.readLines()) {
      const [path = '', bytes] = line.split(' ');
      yield { path, bytes: Number(bytes) };
    }
  } finally {
    await file.close();
  }
}
