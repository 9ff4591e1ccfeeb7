/**
 * Before version 16, pg_rewind takes the target's timeline from its last checkpoint. For a standby that followed a
 * promotion and has seen no checkpoint since, it reads past the end of the old timeline and fails, or finds
 * nothing to do. So while it runs, pg_control names the later timeline, which version 16 uses
 * (docs/contributing/decisions.md).
 */
import { readFile, writeFile } from 'node:fs/promises';
import type { Source } from '../exec/tool-progress.ts';
import type { Parts } from '../parts.ts';
import { dataVersion } from '../sql/connect.ts';
import { controlPath, withTimeline } from '../wal/controlbytes.ts';
import type { ControlData } from '../wal/controlfile.ts';

/** Both methods write durably and throw on I/O errors. */
export interface TimelineCorrection {
  /** PostgreSQL cannot start from the corrected file, so apply it only while the rewind marker exists. */
  apply(): Promise<void>;
  /** Leaves alone a file that pg_rewind has written since. */
  undo(): Promise<void>;
}

/**
 * Prepares the correction without applying it. Returns null if none is needed or the file format is unknown.
 * @throws PostgresError if `from` does not report its timeline
 */
export async function timelineCorrection(
  { places }: Parts,
  { state, timeline, minRecoveryEndTimeline: reached }: ControlData,
  from: Source,
): Promise<TimelineCorrection | null> {
  if ((await dataVersion(places)) >= 16) return null;
  // Crash recovery ends the WAL with a checkpoint.
  if (state !== 'shut down in recovery' || reached <= timeline) return null;
  // This data is kept for the operator; see `ineffectiveRewind` (rule S7).
  if ((await from.identifyForRewind()).timeline === timeline) return null;
  const path = controlPath(places.dataDir);
  const original = await readFile(path);
  const corrected = withTimeline(original, reached);
  if (corrected === null) return null;
  return {
    apply: async () => await overwrite(path, corrected),
    undo: async () => {
      if (corrected.equals(await readFile(path))) await overwrite(path, original);
    },
  };
}

/** Writes in place, as PostgreSQL does: the change lies within one sector, and works on a full disk. */
async function overwrite(path: string, bytes: Buffer): Promise<void> {
  await writeFile(path, bytes, { flag: 'r+', flush: true });
}
