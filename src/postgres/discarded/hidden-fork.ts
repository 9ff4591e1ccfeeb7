/** Finds where a second primary began to write on the source's own timeline, which no history shows (rule S6). */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { firstPassing } from '../../base/binary-search.ts';
import { unlessMissing } from '../../base/files.ts';
import type { Source } from '../exec/tool-progress.ts';
import type { Parts } from '../parts.ts';
import { segmentIn, stretchesAfter, type Timelines } from '../wal/fork.ts';
import { askAndCompare } from '../wal/same-wal.ts';
import { isPageAt, PAGE_HEADER, WAL_PAGE } from '../wal/wal-math.ts';

/** It has the record's checksum, so two different records differ within it. */
const RECORD_HEADER = 24;

/** Undefined: one of the servers no longer has that WAL. */
type IsSame = (position: number) => Promise<boolean | undefined>;

/**
 * @param shared where the histories diverge
 * @returns null if the WAL before that is not known to differ. Unless `isExact`, the fork may be earlier.
 */
export async function findHiddenFork(
  parts: Parts,
  source: Source,
  own: Timelines,
  shared: number,
  size: number,
): Promise<{ readonly forkLsn: number; readonly isExact: boolean } | null> {
  const isSameBefore: IsSame = async (lsn) => {
    const how = { walEnd: { timeline: own.timeline, lsn: Math.min(lsn, shared) } };
    return (await source.wait((ms) => askAndCompare(parts, source.upstream, ms, how))).sameWal;
  };
  if ((await isSameBefore(shared).catch(() => undefined)) !== false) return null;
  // A segment that was switched early ends in zeros on both servers, so the segments' first pages are compared first.
  const { first: segment } = await firstDifferent(0, Math.ceil(shared / size), (number) =>
    isSameBefore(number * size + WAL_PAGE),
  );
  const stretches = stretchesAfter(own, shared, 0);
  const { first, isExact } = await firstDifferent(
    (segment - 1) * size + WAL_PAGE,
    Math.min(shared, segment * size + WAL_PAGE),
    async (lsn) => {
      const page = lsn - 1 - ((lsn - 1) % WAL_PAGE);
      const name = segmentIn(stretches, page - (page % size), size);
      const isUsed = await hasPage(join(parts.places.wal, name), page, size);
      return isUsed && (await isSameBefore(lsn));
    },
  );
  return { forkLsn: first - RECORD_HEADER, isExact };
}

/** `isExact`: the position before the result is known to be the same. */
async function firstDifferent(
  low: number,
  high: number,
  isSame: IsSame,
): Promise<{ readonly first: number; readonly isExact: boolean }> {
  const first = await firstPassing(low, high, async (one) => (await isSame(one)) === false);
  return { first, isExact: (await isSame(Math.max(low, first - 1))) === true };
}

/** Undefined: the segment is missing. */
async function hasPage(path: string, page: number, size: number): Promise<boolean | undefined> {
  await using file = await open(path).catch(unlessMissing);
  if (file === null) return undefined;
  const { buffer } = await file.read(Buffer.alloc(PAGE_HEADER), 0, PAGE_HEADER, page % size);
  return isPageAt(buffer, page);
}
