/** Clears a partial WAL record after a timeline switch point, whose rest recovery would wait for indefinitely. */
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { isMissing } from '../../base/files.ts';
import { segmentName } from './wal-math.ts';

/** Positions and sizes in bytes. */
export interface SwitchPoint {
  readonly timeline: number;
  readonly switchLsn: number;
  readonly segmentSize: number;
}

/**
 * Clears the rest of that segment, durably; false: there was nothing, or something that is not ours to
 * clear. PostgreSQL must not run.
 * @param end of the complete records of this timeline; asked for only when there is anything behind them
 */
export async function clearPartialRecord(
  wal: string,
  branch: SwitchPoint,
  end: () => Promise<number | null>,
): Promise<boolean> {
  const { timeline, switchLsn, segmentSize } = branch;
  const path = join(wal, segmentName(timeline, switchLsn, segmentSize));
  const file = await open(path, 'r+').catch((error: unknown) => {
    if (isMissing(error)) return null;
    throw error;
  });
  if (file === null) return false;
  try {
    const from = switchLsn % segmentSize;
    if (await isClear(file, from, segmentSize)) return false;
    const complete = await end();
    if (complete === null || complete > switchLsn) return false;
    for (const [at, length] of pieces(from, segmentSize)) await file.write(ZEROS, 0, length, at);
    await file.sync();
    return true;
  } finally {
    await file.close();
  }
}

/** Segments may have 1 GB: neither the memory for that is there, nor the time in one go. */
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
