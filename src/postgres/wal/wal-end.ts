/**
 * Finds the end of a stopped server's WAL with pg_waldump, to tell whether it has diverged from the leader (S6).
 * There may be gigabytes since the last checkpoint, so only the last written segment is read: PostgreSQL flushes
 * each segment before it begins the next.
 */

import { access, open } from 'node:fs/promises';
import { join } from 'node:path';
import { succeeds } from '../../base/attempt.ts';
import { firstPassing } from '../../base/binary-search.ts';
import type { Clock } from '../../base/clock.ts';
import { exists } from '../../base/files.ts';
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import type { WalPoint } from '../../core/model/model.ts';
import { failureOf, type RunResult, run } from '../exec/run.ts';
import type { Places } from '../options.ts';
import { PostgresError } from '../postgres.ts';
import type { ControlData } from './controlfile.ts';
import { localTimelines, readHistory } from './history.ts';
import {
  isPageAt,
  PAGE_HEADER,
  recordEnd,
  segmentName,
  shutdownCheckpointEnd,
} from './wal-math.ts';

export interface WalSearch {
  readonly places: Places;
  readonly control: ControlData;
  readonly waldump: string;
  readonly clock: Clock;
  /** Longest time for which pg_waldump may make no progress, ms. */
  readonly timeoutMs: number;
  /** Reads every record since the last checkpoint, so that the WAL ends at a gap, as it would in crash recovery. */
  readonly unbroken?: boolean;
}

/** Whether the copy has never been started. The WAL that it needs may still be in the archive or on the leader. */
export async function isNewCopy({ dataDir }: Places): Promise<boolean> {
  return await exists(join(dataDir, 'backup_label'));
}

/** @throws PostgresError if the end cannot be found, or pg_waldump stalls */
export async function findWalEnd(search: WalSearch): Promise<WalPoint> {
  const { control } = search;
  // After a clean stop of a primary nothing follows the shutdown checkpoint.
  if (control.state === 'shut down') {
    const lsn = shutdownCheckpointEnd(control);
    return { timeline: control.timeline, lsn };
  }
  const start = startOf(control);
  const base = await endOn(search, start.timeline, start.lsn);
  return (await onNewerTimeline(search, base)) ?? base;
}

/**
 * The end of the WAL files on the timeline of the minimum recovery point. {@link findWalEnd} trusts that point
 * instead.
 * @throws PostgresError if the end cannot be found, or pg_waldump stalls
 */
export async function findEndOfWalFiles(search: WalSearch): Promise<number> {
  const { timeline, checkpointLsn, minRecoveryEndTimeline: reached } = search.control;
  const history = reached > timeline ? await readHistory(search.places.wal, reached) : null;
  const start = history?.entries.at(-1)?.switchLsn ?? checkpointLsn;
  const size = search.control.walSegmentSize;
  if ((await endOfSegments(search, reached, start)) === start) return start;
  if (!(await isWritten(search, reached, start - (start % size), 'any'))) return start;
  return (await endOn(search, reached, start)).lsn;
}

function startOf(control: ControlData): WalPoint {
  if (control.minRecoveryEndLsn > control.checkpointLsn) {
    return { timeline: control.minRecoveryEndTimeline, lsn: control.minRecoveryEndLsn };
  }
  return { timeline: control.timeline, lsn: control.checkpointLsn };
}

/** The end of the WAL on the newest descendant of `base` that has a local segment, or null. */
async function onNewerTimeline(search: WalSearch, base: WalPoint): Promise<WalPoint | null> {
  const { places, control } = search;
  const newer = (await localTimelines(places.wal)).filter((timeline) => timeline > base.timeline);
  for (const timeline of newer.reverse()) {
    const { entries } = await readHistory(places.wal, timeline);
    const left = entries.find((entry) => entry.timeline === base.timeline);
    const begin = entries.at(-1);
    if (left === undefined || begin === undefined || base.lsn < left.switchLsn) continue;
    const file = join(places.wal, segmentName(timeline, begin.switchLsn, control.walSegmentSize));
    if (!(await succeeds(access(file)))) continue;
    return await endOn(search, timeline, begin.switchLsn);
  }
  return null;
}

async function endOn(search: WalSearch, timeline: number, start: number): Promise<WalPoint> {
  const until = await endOfSegments(search, timeline, start);
  // No WAL follows `start`. Earlier WAL may be missing too, if the leader kept writing during pg_rewind.
  const known = start === search.control.minRecoveryEndLsn;
  if (until === start && (known || (await isNewCopy(search.places))))
    return { timeline, lsn: start };
  // A standby that stopped at the end of a segment may have the next one preallocated, which pg_waldump rejects.
  const isAtBoundary = known && start % search.control.walSegmentSize === 0;
  if (isAtBoundary && !(await isWritten(search, timeline, start, 'any')))
    return { timeline, lsn: start };
  // Without an end, pg_waldump waits 5 s for a segment after the last one to appear.
  const end = `--end=${formatLsn(until)}`;
  const ask = (from: number, options: readonly string[]): Promise<RunResult> =>
    dump(search, timeline, { from, until }, options);
  let from = search.unbroken ? start : await lastWritten(search, timeline, start, until);
  let quiet = await ask(from, ['--quiet', end]);
  // No record begins in this segment: it holds the rest of an earlier one.
  while (nothingAfter(quiet.stderr) && from > start) {
    from = Math.max(start, from - search.control.walSegmentSize);
    quiet = await ask(from, ['--quiet', end]);
  }
  if (nothingAfter(quiet.stderr)) return { timeline, lsn: start };
  // The message names the last record that could be read; its length has to be asked for.
  const last = /error in WAL record at ([0-9A-F]+\/[0-9A-F]+)/.exec(quiet.stderr)?.[1];
  const shown =
    last === undefined ? await ask(from, [end]) : await ask(parseLsn(last), ['--limit=1']);
  const record = lastRecord(shown.stdout);
  if (record === null) {
    throw new PostgresError(
      `cannot find the end of the WAL: ${failureOf(shown, search.timeoutMs)}`,
    );
  }
  const size = search.control.walSegmentSize;
  const lsn = recordEnd(record.lsn, record.length, size);
  // A switch record extends to the end of its segment, which is also where the standbys report their WAL to end.
  const isSwitch = /rmgr: XLOG .* desc: SWITCH\s*$/.test(shown.stdout);
  return { timeline, lsn: isSwitch ? Math.ceil(lsn / size) * size : lsn };
}

/** The end of the consecutive local segments from `start`. */
async function endOfSegments(search: WalSearch, timeline: number, start: number): Promise<number> {
  const size = search.control.walSegmentSize;
  let begin = start - (start % size);
  for (;;) {
    const file = join(search.places.wal, segmentName(timeline, begin, size));
    if (!(await succeeds(access(file)))) return Math.max(begin, start);
    begin += size;
  }
}

/**
 * The beginning of the last written segment, or `start`. Later ones are preallocated or recycled, as their first
 * page shows.
 */
async function lastWritten(
  search: WalSearch,
  timeline: number,
  start: number,
  until: number,
): Promise<number> {
  const size = search.control.walSegmentSize;
  const empty = await firstPassing(
    Math.floor(start / size),
    Math.ceil(until / size),
    async (segment) => !(await isWritten(search, timeline, segment * size)),
  );
  return Math.max(start, (empty - 1) * size);
}

/** Checks the segment's first page. In a timeline's first segment, that page belongs to the parent timeline. */
async function isWritten(
  search: WalSearch,
  timeline: number,
  lsn: number,
  on: 'own' | 'any' = 'own',
): Promise<boolean> {
  const { places, control } = search;
  await using file = await open(
    join(places.wal, segmentName(timeline, lsn, control.walSegmentSize)),
  );
  const { buffer, bytesRead } = await file.read(Buffer.alloc(PAGE_HEADER), 0, PAGE_HEADER, 0);
  return bytesRead === PAGE_HEADER && isPageAt(buffer, lsn, on === 'own' ? timeline : undefined);
}

/** pg_waldump exits with 1 wherever the WAL ends, so only a missing answer is a failure. */
async function dump(
  search: WalSearch,
  timeline: number,
  { from, until }: { readonly from: number; readonly until: number },
  options: readonly string[],
): Promise<RunResult> {
  const size = search.control.walSegmentSize;
  const result = await run({
    file: search.waldump,
    args: [
      `--path=${search.places.wal}`,
      `--timeline=${timeline}`,
      `--start=${formatLsn(from)}`,
      ...options,
      // Without start and end files, pg_waldump reads the segment size from the first file that it finds, and
      // fails if that one is preallocated and empty.
      ...(until > from ? [from, until - 1] : []).map((lsn) => segmentName(timeline, lsn, size)),
    ],
    clock: search.clock,
    stallMs: search.timeoutMs,
  });
  if (result.timedOut || result.notStarted !== null || result.signal !== null) {
    throw new PostgresError(failureOf(result, search.timeoutMs));
  }
  return result;
}

function nothingAfter(stderr: string): boolean {
  return /could not find a valid record after/.test(stderr);
}

/** Position and length of the last record in pg_waldump's output. */
export function lastRecord(stdout: string): { lsn: number; length: number } | null {
  const records = stdout.matchAll(
    /len \(rec\/tot\):\s*\d+\/\s*(\d+), tx:\s*\d+, lsn: ([0-9A-F]+\/[0-9A-F]+)/g,
  );
  let last: { lsn: number; length: number } | null = null;
  for (const [, length, lsn] of records)
    last = { lsn: parseLsn(lsn as string), length: Number(length) };
  return last;
}
