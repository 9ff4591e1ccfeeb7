/** The files of pg_wal that belong in the archive, and their marks in `archive_status`. */
import { open, rename } from 'node:fs/promises';
import { endianness } from 'node:os';
import { join } from 'node:path';
import { entriesOf, unlessMissing } from '../../base/files.ts';
import type { WalRange } from '../../core/model/archive.ts';
import { historyName } from '../wal/history.ts';
import { isPageAt, PAGE_HEADER } from '../wal/wal-math.ts';

const ARCHIVABLE = /^(?:[0-9A-F]{8}\.history|[0-9A-F]{24}(?:\.partial|\.[0-9A-F]{8}\.backup)?)$/;

export const isArchivable = (name: string): boolean => ARCHIVABLE.test(name);
export const isSegment = (name: string): boolean => /^[0-9A-F]{24}$/.test(name);
export const isHistory = (name: string): boolean => name.endsWith('.history');
export const timelineOf = (name: string): number => Number.parseInt(name.slice(0, 8), 16);

/** The WAL range of a segment or a history file. */
export function rangeOf(name: string, segmentSize: number): WalRange {
  if (isHistory(name)) return [timelineOf(name), 0, 1];
  const part = (at: number): number => Number.parseInt(name.slice(at, at + 8), 16);
  const from = part(8) * 2 ** 32 + part(16) * segmentSize;
  return [timelineOf(name), from, from + segmentSize];
}

/** Sorted; [] where the folder does not exist. */
export async function filesIn(folder: string): Promise<string[]> {
  return (await entriesOf(folder)).sort();
}

type Mark = 'ready' | 'done';

export function markPath(wal: string, name: string, mark: Mark): string {
  return join(wal, 'archive_status', `${name}.${mark}`);
}

export async function marked(wal: string, mark: Mark): Promise<string[]> {
  return (await filesIn(join(wal, 'archive_status')))
    .filter((name) => name.endsWith(`.${mark}`))
    .map((name) => name.slice(0, -mark.length - 1))
    .filter(isArchivable);
}

export async function changeMark(wal: string, name: string, from: Mark, to: Mark): Promise<void> {
  await rename(markPath(wal, name, from), markPath(wal, name, to)).catch(unlessMissing);
}

/** False for a segment that was recycled: its first page then has another address than its name. */
export async function matchesName(path: string, name: string): Promise<boolean> {
  if (!isSegment(name)) return true;
  const { header, size } = await readHeader(path);
  return isPageAt(header, rangeOf(name, size)[1]);
}

/**
 * The complete segments of a primary's timeline that have no mark. PostgreSQL marks a segment before it writes to the
 * next one. Segments before the first marked one were written while archiving was off, and are left alone.
 */
export async function segmentsWithLostMarks(wal: string, timeline: number): Promise<string[]> {
  const segments = (await filesIn(wal)).filter(isSegment);
  const marks = new Set([...(await marked(wal, 'ready')), ...(await marked(wal, 'done'))]);
  const first = segments.findIndex((name) => marks.has(name));
  const own = first < 0 ? [] : segments.slice(first).filter((one) => timelineOf(one) === timeline);
  const lost: string[] = [];
  for (const [index, name] of own.entries()) {
    if (marks.has(name)) continue;
    const next = own[index + 1];
    // A checkpoint may recycle the file meanwhile.
    if (next === undefined || !(await matchesName(join(wal, next), next).catch(unlessMissing)))
      break;
    lost.push(name);
  }
  return lost;
}

/** The system identifier in a segment's first page. */
export async function systemOf(path: string): Promise<string> {
  const { header } = await readHeader(path);
  return String(
    endianness() === 'LE'
      ? header.readBigUInt64LE(PAGE_HEADER)
      : header.readBigUInt64BE(PAGE_HEADER),
  );
}

async function readHeader(path: string): Promise<{ header: Buffer; size: number }> {
  await using file = await open(path);
  const { buffer, bytesRead } = await file.read({
    buffer: Buffer.alloc(PAGE_HEADER + 8),
    position: 0,
  });
  return { header: buffer.subarray(0, bytesRead), size: (await file.stat()).size };
}

/**
 * How far a primary has archived its own timeline without a gap.
 * @param setAside files that are marked as done although they are not archived yet
 */
export async function archivedRange(
  wal: string,
  timeline: number,
  segmentSize: number,
  setAside: readonly string[],
): Promise<WalRange> {
  const waiting = new Set([...setAside, ...(await marked(wal, 'ready'))]);
  if (waiting.has(historyName(timeline))) return [timeline, 0, 0];
  const done = new Set(await marked(wal, 'done'));
  const first = [...(await filesIn(wal)), ...waiting]
    .filter((name) => isSegment(name) && timelineOf(name) === timeline)
    .sort()
    .find((name) => waiting.has(name) || !done.has(name));
  return [timeline, 0, first === undefined ? 1 : rangeOf(first, segmentSize)[1]];
}
