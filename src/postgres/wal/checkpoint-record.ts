/** Checks that pg_wal has the checkpoint record that pg_control names, at which every start of PostgreSQL begins. */
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessMissing } from '../../base/files.ts';
import { crc32c, wordOf } from './controlbytes.ts';
import type { ControlData } from './controlfile.ts';
import { recordEnd, segmentName, WAL_PAGE } from './wal-math.ts';

/** A record's header begins with its length and ends with its checksum, in PostgreSQL 13 to 19. */
const RECORD_HEADER = 24;
const CHECKSUM_AT = 20;
/** A checkpoint record has about 120 bytes. */
const LONGEST_RECORD = 1024;
const ALIGNMENT = 8;

type Control = Pick<ControlData, 'checkpointLsn' | 'walSegmentSize'>;

/**
 * The record counts on any of the timelines, because a promotion copies the last segment to the new timeline and may
 * rename the original.
 * @throws if a segment cannot be read
 */
export async function hasCheckpointRecord(
  wal: string,
  control: Control,
  timelines: readonly number[],
): Promise<boolean> {
  for (const timeline of timelines) {
    const read = (length: number): Promise<Buffer> => readRecord(wal, control, timeline, length);
    const length = wordOf(await read(ALIGNMENT), 0);
    if (length <= RECORD_HEADER || length > LONGEST_RECORD) continue;
    const record = await read(length);
    // The checksum covers the record's data first, and then its header.
    const covered = [record.subarray(RECORD_HEADER), record.subarray(0, CHECKSUM_AT)];
    if (crc32c(Buffer.concat(covered)) === wordOf(record, CHECKSUM_AT)) return true;
  }
  return false;
}

/** The first bytes of the record, without the header of a page that it crosses. Missing bytes are zero. */
async function readRecord(
  wal: string,
  { checkpointLsn: start, walSegmentSize: size }: Control,
  timeline: number,
  length: number,
): Promise<Buffer> {
  const record = Buffer.alloc(length);
  const first = Math.min(length, WAL_PAGE - (start % WAL_PAGE));
  const nextPageData = recordEnd(start, first + ALIGNMENT, size) - ALIGNMENT;
  for (const [lsn, piece] of [
    [start, record.subarray(0, first)],
    [nextPageData, record.subarray(first)],
  ] as const) {
    if (piece.length === 0) continue;
    await using file = await open(join(wal, segmentName(timeline, lsn, size))).catch(unlessMissing);
    await file?.read(piece, 0, piece.length, lsn % size);
  }
  return record;
}
