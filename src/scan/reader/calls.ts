/** What the reader does for the daemon. */
import { setImmediate, setTimeout } from 'node:timers/promises';
import type { Pace, Page, PageView, Range } from '../../protocol/scan.ts';
import {
  BUSY,
  type Digests,
  INVALID,
  NEW_OR_ABSENT,
  PAGE_BYTES,
  type Pointer,
  type ReaderCalls,
  SEGMENT_BLOCKS,
} from './messages.ts';
import { Pages, type Visitor } from './page.ts';
import { bytesIfListed, CHUNK_BLOCKS, chunk, Segment, sizeOf } from './segments.ts';

/** The limited pace is 32 MB/s. */
const MS_PER_BLOCK = (1000 * PAGE_BYTES) / (32 * 2 ** 20);
/** It also rests this many times as long as it has worked, so it slows down on a busy disk or processor. */
const REST_PER_WORK = 9;
/** On a machine that is always busy, the scan must still end. */
const LONGEST_REST_MS = 250;
/** Other requests get their turn after this much work. */
const TURN_MS = 10;

/** More than a confirmation asks for, and more than a database with a few hundred tables has. */
const MANY_FILES = 5000;
const MOST_POINTERS = 8;
const SAMPLED_TUPLES = 32;

const pages = new Pages(chunk);
const ignore = (): void => undefined;

/** Returns a function to call after each piece of work. It returns a promise when it is time for a pause. */
function pacer(pace: Pace): (blocks: number) => Promise<void> | null {
  let since = performance.now();
  let done = 0;
  return (blocks) => {
    done += blocks;
    const workMs = performance.now() - since;
    const dueMs = pace === 'full' ? 0 : done * MS_PER_BLOCK;
    if (workMs < TURN_MS && dueMs < TURN_MS * REST_PER_WORK) return null;
    const restMs = Math.max(dueMs - workMs, Math.min(workMs * REST_PER_WORK, LONGEST_REST_MS));
    return (pace === 'full' ? setImmediate() : setTimeout(restMs)).then(() => {
      [since, done] = [performance.now(), 0];
    });
  };
}

/**
 * Selects each page of a range in turn. The limited pace bypasses the page cache, so that it evicts nothing, and tests
 * the disk itself.
 * @returns the length of the fork
 */
async function eachPage(
  { file, from, count }: Range,
  pace: Pace,
  pause: ReturnType<typeof pacer>,
  visit: (block: number, isReadable: boolean) => void,
): Promise<number> {
  using segment = new Segment(file, from, pace === 'limited');
  const read = (first: number, blocks: number): void => {
    const found = segment.read(first, blocks);
    if (found === null && blocks === 1) visit(first, false);
    else if (found === null) for (let index = 0; index < blocks; index++) read(first + index, 1);
    for (let index = 0; index < (found ?? 0); index++) {
      pages.select(index, first + index);
      visit(first + index, true);
    }
  };
  if ((from % SEGMENT_BLOCKS) + count > SEGMENT_BLOCKS)
    throw new RangeError('a range must lie in one segment');
  for (let first = from; first < from + count; first += CHUNK_BLOCKS) {
    const blocks = Math.min(CHUNK_BLOCKS, from + count - first);
    read(first, blocks);
    const resting = pause(blocks);
    if (resting !== null) await resting;
  }
  return segment.forkLength;
}

/** Remembers the highest blocks that a page points to. */
class Highest implements Visitor {
  table = -1;
  own = -1;
  pointer(target: 'table' | 'own', block: number): void {
    if (target === 'own') this.own = Math.max(this.own, block);
    else if (block > this.table) this.table = block;
  }
  tuple(): void {}
}

function viewOf({ file, format, block }: Page, hasChecksums: boolean, isDirect: boolean): PageView {
  using segment = new Segment(file, block, isDirect);
  const found = segment.read(block, 1);
  if (found !== 1)
    return { state: found === null ? 'invalid' : 'absent', lsn: 0, digest: 0, tuples: [] };
  pages.select(0, block);
  const tuples: number[] = [];
  const visitor = { pointer: ignore, tuple: (digest: number) => void tuples.push(digest) };
  const digest = pages.examine(format, hasChecksums, visitor);
  if (digest === INVALID) return { state: 'invalid', lsn: 0, digest: pages.rawDigest, tuples: [] };
  const state = digest === NEW_OR_ABSENT ? 'new' : 'valid';
  const lsn = Math.min(pages.lsn, Number.MAX_SAFE_INTEGER);
  return { state, lsn, digest, tuples: tuples.slice(0, SAMPLED_TUPLES) };
}

export const calls: ReaderCalls = {
  sizes: async ({ files }) =>
    files.map((file) => (files.length > MANY_FILES ? sizeOf(file, bytesIfListed) : sizeOf(file))),

  async bytes({ file }) {
    using segment = new Segment(file, 0, false);
    // What cannot be read holds no commit.
    return chunk.slice(0, (segment.read(0, CHUNK_BLOCKS) ?? 0) * PAGE_BYTES);
  },

  async digests({ ranges, hasChecksums, horizon, pace }) {
    const digests = new Uint32Array(ranges.reduce((sum, { count }) => sum + count, 0));
    const lengths: number[] = [];
    const highest = { table: [] as number[], own: [] as number[] };
    const [pause, ofPage] = [pacer(pace), new Highest()];
    let offset = 0;
    let latest: Digests['latest'] = null;
    for (const range of ranges) {
      let [table, own] = [-1, -1];
      const visit = (block: number, isReadable: boolean): void => {
        ofPage.table = ofPage.own = -1;
        let digest = isReadable ? pages.examine(range.format, hasChecksums, ofPage) : INVALID;
        if (digest !== INVALID && pages.lsn > horizon) digest = BUSY;
        digests[offset + block - range.from] = digest;
        if (digest === BUSY && range.format !== 'local' && pages.lsn > (latest?.lsn ?? 0))
          latest = { file: range.file, format: range.format, block, lsn: pages.lsn };
        if (digest === INVALID || digest === BUSY) return;
        table = Math.max(table, ofPage.table);
        own = Math.max(own, ofPage.own);
      };
      lengths.push(await eachPage(range, pace, pause, visit));
      highest.table.push(table);
      highest.own.push(own);
      offset += range.count;
    }
    return { digests, lengths, highest, latest };
  },

  async pointers({ range, gaps, hasChecksums, horizon, pace }) {
    const found: Pointer[] = [];
    await eachPage(range, pace, pacer(pace), (at, isReadable) => {
      if (!isReadable || found.length >= MOST_POINTERS || pages.lsn > horizon) return;
      const ofPage: Pick<Pointer, 'target' | 'block'>[] = [];
      const digest = pages.examine(range.format, hasChecksums, {
        pointer: (target, block) => {
          if (gaps[target].some(({ from, to }) => from <= block && block < to))
            ofPage.push({ target, block });
        },
        tuple: ignore,
      });
      const last = ofPage.at(-1);
      if (digest === INVALID || last === undefined) return;
      found.push({ ...last, at, seen: { state: 'valid', lsn: pages.lsn, digest, tuples: [] } });
    });
    return found;
  },

  // PostgreSQL reads through the page cache, which may hide a bad disk, or hold a page that went bad in memory.
  views: async ({ pages: wanted, hasChecksums }) =>
    wanted.map((page) => {
      const cached = viewOf(page, hasChecksums, false);
      return cached.state === 'invalid' ? cached : viewOf(page, hasChecksums, true);
    }),
};
