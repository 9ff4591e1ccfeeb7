/** Clears a partial WAL record after a timeline switch point, whose rest recovery would wait for indefinitely. */
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessMissing } from '../../base/files.ts';
import { segmentName } from './wal-math.ts';

/** Positions and sizes in bytes. */
export interface SwitchPoint {
  readonly timeline: number;
  readonly switchLsn: number;
  readonly segmentSize: number;
}

/**
 * Durably zeroes the segment after the switch point. PostgreSQL must be stopped.
 * @param end finds the end of this timeline's complete records; called only if there is data after the switch
 * point
 * @returns false if there was nothing to clear, or complete records may follow the switch point
 */
export async function clearPartialRecord(
  wal: string,
  branch: SwitchPoint,
  end: () => Promise<number | null>,
): Promise<boolean> {
  const { timeline, switchLsn, segmentSize } = branch;
  const path = join(wal, segmentName(timeline, switchLsn, segmentSize));
  await using file = await open(path, 'r+').catch(unlessMissing);
  if (file === null) return false;
  const from = switchLsn % segmentSize;
  if (await isClear(file, from, segmentSize)) return false;
  const complete = await end();
  if (complete === null || complete > switchLsn) return false;
  for (const [at, length] of pieces(from, segmentSize)) await file.write(ZEROS, 0, length, at);
  await file.sync();
  return true;
}

/** A segment can be 1 GB, so it is processed in chunks. */
const ZEROS = Buffer.alloc(1024 * 1024);

function* pieces(from: number, to: number): Generator<readonly [at: number, length: number]> {
  for (let at = from; at < to; at += ZEROS.length) yield [at, Math.min(ZEROS.length, to - at)];
}

async function isClear(file: FileHandle, from: number, to: number): Promise<boolean> {
  const piece = Buffer.alloc(ZEROS.length);
  for (const [at, length] of pieces(from, to)) {
    const { bytesRead } = await file.read(piece, 0, length, at);
    if (!piece.subarray(0, bytesRead).equals(ZEROS.subarray(0, bytesRead))) return false;
  }
  return true;
}
