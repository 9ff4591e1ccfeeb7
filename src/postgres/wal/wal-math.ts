/** Arithmetic on WAL records, pages and segments. All sizes are in bytes. */
import { endianness } from 'node:os';
import type { ControlData } from './controlfile.ts';

export const WAL_PAGE = 8192;
export const PAGE_HEADER = 24;
/** The first page of a segment has a longer header. */
const SEGMENT_HEADER = 40;
/** Of a checkpoint record: the record header and the data header. */
const CHECKPOINT_HEADERS = 24 + 2;

function aligned(bytes: number): number {
  return Math.ceil(bytes / 8) * 8;
}

/**
 * First position after a record, as PostgreSQL reports it: aligned to 8 bytes, with the headers of
 * the pages that the record crosses. A record that ends with its page ends where the next begins.
 */
export function recordEnd(start: number, length: number, segmentSize: number): number {
  let position = start;
  let left = aligned(length);
  for (;;) {
    const room = WAL_PAGE - (position % WAL_PAGE);
    if (left <= room) return position + left;
    left -= room;
    position += room;
    position += position % segmentSize === 0 ? SEGMENT_HEADER : PAGE_HEADER;
  }
}

/** End of the shutdown checkpoint record: what a candidate must hold (F4). */
export function shutdownCheckpointEnd(
  control: Pick<ControlData, 'controlVersion' | 'checkpointLsn' | 'walSegmentSize'>,
): number {
  // The size of the struct CheckPoint, which grew in PostgreSQL 19.
  const content = control.controlVersion >= 1900 ? 96 : 88;
  return recordEnd(control.checkpointLsn, CHECKPOINT_HEADERS + content, control.walSegmentSize);
}

/** Moves an LSN that points just past a page header back to the page boundary, as that page may not be written yet. */
export function beforeHeader(lsn: number): number {
  const offset = lsn % WAL_PAGE;
  return offset <= SEGMENT_HEADER ? lsn - offset : lsn;
}

/** Name of the file in pg_wal that has the byte at `lsn`. */
export function segmentName(timeline: number, lsn: number, segmentSize: number): string {
  const number = Math.floor(lsn / segmentSize);
  const perId = 2 ** 32 / segmentSize;
  return [timeline, Math.floor(number / perId), number % perId]
    .map((part) => part.toString(16).toUpperCase().padStart(8, '0'))
    .join('');
}

/**
 * Whether `bytes` begin with the WAL page for `lsn`, written on `timeline` if given. The header has magic (2
 * bytes), info (2), timeline (4) and address (8) in PostgreSQL 13 to 19.
 */
export function isPageAt(bytes: Buffer, lsn: number, timeline?: number): boolean {
  if (bytes.length < PAGE_HEADER) return false;
  const view = new DataView(bytes.buffer, bytes.byteOffset, PAGE_HEADER);
  const little = endianness() === 'LE';
  const isOurs = timeline === undefined || view.getUint32(4, little) === timeline;
  return isOurs && view.getBigUint64(8, little) === BigInt(lsn);
}
