/**
 * Compares two servers' WAL before an LSN. Equal timelines prove nothing: a standby that was started manually as a
 * primary writes on its leader's timeline, and two members may be promoted to the same number (rule S6).
 */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { firstPassing } from '../../base/binary-search.ts';
import { messageOf } from '../../base/errors.ts';
import { type HistoryEntry, sharedUntil } from '../../core/model/history.ts';
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import type { WalPoint } from '../../core/model/server.ts';
import { type Parts, readControl } from '../parts.ts';
import { LoginPending, type UpstreamQueryOptions } from '../postgres.ts';
import { readHistory } from './history.ts';
import { isNewCopy } from './wal-end.ts';
import { beforeHeader, isPageAt, PAGE_HEADER, segmentName, WAL_PAGE } from './wal-math.ts';

/** Bytes compared before the LSN: more than two servers could write identically by chance. */
const COMPARED_BYTES = 65_536;
/**
 * This many bytes of the last segment suffice. The member's slot retains that segment on the leader, but perhaps
 * no earlier one.
 */
const MIN_BYTES = 8192;

/** Part of one segment; `offset` and `length` in bytes. */
interface Piece {
  /** The segment's file name without the timeline. */
  readonly segment: string;
  readonly offset: number;
  readonly length: number;
}

/**
 * Like {@link Upstreams.ask}, but also compares WAL with a primary if `walEnd` is given.
 * @throws PostgresError on a timeout or an invalid answer, or while the login for the comparison is in progress
 */
export async function askAndCompare(
  parts: Parts,
  upstream: Upstream,
  timeoutMs: number,
  { walEnd, ...how }: UpstreamQueryOptions = {},
): Promise<UpstreamFacts> {
  if (walEnd === undefined) return await parts.upstreams.ask(upstream, timeoutMs, how);
  const facts = await parts.upstreams.askWithoutSender(upstream, timeoutMs, how);
  if (facts.inRecovery) return facts;
  const sameWal = await compare(parts, upstream, facts, walEnd, timeoutMs).catch(
    (error: unknown) => {
      // Without the comparison, diverged data could be started under this leader.
      if (error instanceof Error && error.cause instanceof LoginPending) throw error;
      parts.log('debug', `could not compare WAL with ${upstream.name}: ${messageOf(error)}`);
      return null;
    },
  );
  return sameWal === null ? facts : { ...facts, sameWal };
}

/** Returns null if either server lacks that WAL, or the local timeline is not in the upstream's history. */
async function compare(
  parts: Parts,
  upstream: Upstream,
  facts: UpstreamFacts,
  { timeline, lsn }: WalPoint,
  timeoutMs: number,
): Promise<boolean | null> {
  const { places, upstreams } = parts;
  const shared = sharedUntil(timeline, facts);
  if (shared === null) return null;
  const { walSegmentSize: size, backupStartLsn } = await readControl(
    parts,
    places.dataDir,
    timeoutMs,
  );
  // pg_rewind copies WAL before the data. Until the data is consistent, the remaining WAL comes from the leader.
  if (backupStartLsn > 0 || (await isNewCopy(places))) return null;
  const history = timeline === 1 ? [] : (await readHistory(places.wal, timeline)).entries;
  const read: ReadWal = (begin, until) =>
    localWal(places.wal, piecesOf(begin, until, size), lineage(timeline, history));
  const end = await beforePadding(read, beforeHeader(Math.min(lsn, shared)), size);
  const from = beginning(end, size);
  const ours = await read(from, end);
  if (ours === null) return null;
  // The upstream never sent WAL that it has not flushed, so only a server that accepted writes can have more.
  const there = piecesOf(from, Math.min(end, facts.lsn), size);
  if (there.length === 0) return sameBytes(ours, Buffer.alloc(0), from);
  const query = walQuery(there, lineage(facts.timeline, facts.history));
  const theirs = await upstreams.select(upstream, query, timeoutMs, {});
  return theirs === null ? null : sameBytes(ours, Buffer.from(theirs, 'base64'), from);
}

/** Null: a segment is missing. */
type ReadWal = (begin: number, end: number) => Promise<Buffer | null>;

/** A segment that was switched early ends in pages of zeros, which are the same on any two servers. */
async function beforePadding(read: ReadWal, end: number, segmentSize: number): Promise<number> {
  if (end === 0 || end % segmentSize !== 0) return end;
  const isEmpty = async (page: number): Promise<boolean> => {
    const header = await read(page * WAL_PAGE, page * WAL_PAGE + PAGE_HEADER);
    return header?.every((byte) => byte === 0) === true;
  };
  return WAL_PAGE * (await firstPassing((end - segmentSize) / WAL_PAGE, end / WAL_PAGE, isEmpty));
}

/** The page-aligned LSN at which the comparison begins. */
function beginning(end: number, segmentSize: number): number {
  const last = end - (end % segmentSize);
  const first = end - last >= MIN_BYTES ? last : 0;
  const from = Math.max(first, end - COMPARED_BYTES);
  return from - (from % WAL_PAGE);
}

function piecesOf(begin: number, end: number, segmentSize: number): readonly Piece[] {
  const pieces: Piece[] = [];
  for (let from = begin; from < end;) {
    const offset = from % segmentSize;
    const length = Math.min(end - from, segmentSize - offset);
    pieces.push({ segment: segmentName(0, from, segmentSize).slice(8), offset, length });
    from += length;
  }
  return pieces;
}

/**
 * File name prefixes of the timelines that may hold the WAL. A timeline's first segment starts as a copy of its
 * parent's.
 */
function lineage(timeline: number, history: readonly HistoryEntry[]): readonly string[] {
  const all = [...history.map((entry) => entry.timeline), timeline];
  return all.map((one) => one.toString(16).toUpperCase().padStart(8, '0'));
}

async function localWal(
  folder: string,
  pieces: readonly Piece[],
  timelines: readonly string[],
): Promise<Buffer | null> {
  const names = new Set(await readdir(folder));
  const found: Buffer[] = [];
  for (const { segment, offset, length } of pieces) {
    const name = timelines.map((one) => `${one}${segment}`).findLast((one) => names.has(one));
    if (name === undefined) return null;
    await using file = await open(join(folder, name));
    const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, offset);
    if (bytesRead < length) return null;
    found.push(buffer);
  }
  return Buffer.concat(found);
}

/** Uses only functions that the rewind user may call. */
function walQuery(pieces: readonly Piece[], timelines: readonly string[]): string {
  const parts = pieces.map(({ segment, offset, length }) => {
    const names = timelines.map((one) => `'${one}${segment}'`).join(', ');
    const newest = `SELECT max(name) FROM pg_ls_dir('pg_wal', true, false) AS name WHERE name IN (${names})`;
    return `pg_read_binary_file('pg_wal/' || (${newest}), ${offset}, ${length}, true)`;
  });
  return `SELECT encode(${parts.join(' || ')}, 'base64') AS answer`;
}

/**
 * Returns null if the local WAL is unwritten at the first difference, as pg_control may name a later end than the
 * local WAL has.
 * @param from the page-aligned LSN of the first byte
 */
export function sameBytes(ours: Buffer, theirs: Buffer, from: number): boolean | null {
  const at = ours.findIndex((byte, index) => byte !== (theirs[index] ?? 0));
  if (at < 0) return ours.length === theirs.length ? true : null;
  const page = at - (at % WAL_PAGE);
  const rest = ours.subarray(at, page + WAL_PAGE);
  return isPageAt(ours.subarray(page), from + page) && rest.some((byte) => byte !== 0)
    ? false
    : null;
}
