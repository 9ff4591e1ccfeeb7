/**
 * Whether two servers have the same WAL before a position. A timeline's number does not say so: a standby that somebody
 * started as a primary writes to the timeline of its leader, and two members may be promoted to one number (rule S6).
 */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { type HistoryEntry, sharedUntil } from '../../core/model/history.ts';
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import type { WalPoint } from '../../core/model/server.ts';
import { type Parts, readControl } from '../parts.ts';
import type { Asking } from '../postgres.ts';
import { LoginPending } from '../postgres.ts';
import { readHistory } from './history.ts';
import { isNewCopy } from './wal-end.ts';
import { beforeHeader, isPageAt, segmentName, WAL_PAGE } from './wal-math.ts';

/** Compared before the position, bytes: more than two servers could write alike by chance. */
const COMPARED = 65_536;
/** As much of the last segment is enough: that one its leader still has, by our slot, and perhaps none before it. */
const ENOUGH = 8192;

/** Part of one segment; `offset` and `length` in bytes. */
interface Piece {
  /** The name of its file without the timeline. */
  readonly segment: string;
  readonly offset: number;
  readonly length: number;
}

/**
 * As {@link Upstreams.ask}, and compares the WAL with that of a primary where `how` says where ours ends.
 * @throws PostgresError no answer in time, or one that makes no sense; or the login for the comparison is in progress
 */
export async function askAndCompare(
  parts: Parts,
  upstream: Upstream,
  timeoutMs: number,
  { walEnd, ...how }: Asking = {},
): Promise<UpstreamFacts> {
  const facts = await parts.upstreams.ask(upstream, timeoutMs, how);
  if (walEnd === undefined || facts.inRecovery) return facts;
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

/** Null: one of the two has not all of that WAL, or ours is on a timeline that the other has not. */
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
  // pg_rewind takes the WAL first, and the data are newer: until they are consistent the rest comes from the leader.
  if (backupStartLsn > 0 || (await isNewCopy(places))) return null;
  const end = beforeHeader(Math.min(lsn, shared));
  const from = beginning(end, size);
  const history = timeline === 1 ? [] : (await readHistory(places.wal, timeline)).entries;
  const pieces = piecesOf(from, end, size);
  const ours = await localWal(places.wal, pieces, lineage(timeline, history));
  if (ours === null) return null;
  // What it has not on disk yet it never sent: only a server that took writes itself has more.
  const there = piecesOf(from, Math.min(end, facts.lsn), size);
  if (there.length === 0) return sameBytes(ours, Buffer.alloc(0), from);
  const question = walQuestion(there, lineage(facts.timeline, facts.history));
  const theirs = await upstreams.select(upstream, question, timeoutMs, {});
  return theirs === null ? null : sameBytes(ours, Buffer.from(theirs, 'base64'), from);
}

/** On a page, bytes. */
function beginning(end: number, segmentSize: number): number {
  const last = end - (end % segmentSize);
  const first = end - last >= ENOUGH ? last : 0;
  const from = Math.max(first, end - COMPARED);
  return from - (from % WAL_PAGE);
}

function piecesOf(begin: number, end: number, segmentSize: number): readonly Piece[] {
  const pieces: Piece[] = [];
  for (let from = begin; from < end; ) {
    const offset = from % segmentSize;
    const length = Math.min(end - from, segmentSize - offset);
    pieces.push({ segment: segmentName(0, from, segmentSize).slice(8), offset, length });
    from += length;
  }
  return pieces;
}

/** The timelines whose files may have it, as they begin the name. A new one begins with a copy of what was before it. */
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
    const file = await open(join(folder, name));
    try {
      const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, offset);
      if (bytesRead < length) return null;
      found.push(buffer);
    } finally {
      await file.close();
    }
  }
  return Buffer.concat(found);
}

/** With nothing but what the user for pg_rewind may call. */
function walQuestion(pieces: readonly Piece[], timelines: readonly string[]): string {
  const parts = pieces.map(({ segment, offset, length }) => {
    const names = timelines.map((one) => `'${one}${segment}'`).join(', ');
    const newest = `SELECT max(name) FROM pg_ls_dir('pg_wal', true, false) AS name WHERE name IN (${names})`;
    return `pg_read_binary_file('pg_wal/' || (${newest}), ${offset}, ${length}, true)`;
  });
  return `SELECT encode(${parts.join(' || ')}, 'base64') AS answer`;
}

/**
 * Null: ours has nothing where they begin to differ, as pg_control may know of a later end than the WAL that is here: a
 * page that was never written, or whose rest is empty.
 * @param from position of the first byte, at the beginning of a page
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
