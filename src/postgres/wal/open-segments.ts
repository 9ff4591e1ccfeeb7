/**
 * Keeps the newest WAL segments open during a promotion.
 *
 * Before it accepts writes, PostgreSQL removes the recycled segments of the old timeline one by one, and a busy standby has
 * `max_wal_size` of them. The kernel takes about 10 ms to free each file. For a file that is open, it does so only at the close.
 */
import { type FileHandle, open } from 'node:fs/promises';
import { join } from 'node:path';
import { filesIn, isSegment } from '../archive/wal-files.ts';
import type { Parts } from '../parts.ts';

const MOST_FILES = 1024;
/** For this long after a promotion, the disk is left to the first commits. */
const FIRST_COMMITS_MS = 1000;

/** Uses one thread at a time, because the disk may hang. Never rejects. */
export async function keepSegmentsOpen(
  { clock, places: { wal } }: Parts,
  promotion: Promise<unknown>,
): Promise<void> {
  const ended = promotion.catch(() => undefined);
  const names = (await filesIn(wal).catch(() => [])).filter(isSegment).slice(-MOST_FILES);
  const files: (FileHandle | null)[] = [];
  for (const name of names.reverse()) files.push(await open(join(wal, name)).catch(() => null));
  if (files.length === 0) return;
  await ended;
  await clock.wait(FIRST_COMMITS_MS);
  for (const file of files) await file?.close().catch(() => undefined);
}
