/**
 * Before version 16 pg_rewind takes the timeline of the data from their last checkpoint. Of a standby that has followed a
 * promotion and seen no checkpoint since, it reads the former timeline beyond its end and fails, or finds nothing to do,
 * every time. So pg_control names the later timeline while it runs: the one that version 16 goes by (docs/design/decisions.md).
 */
import { readFile, writeFile } from 'node:fs/promises';
import type { Source } from '../exec/tool-progress.ts';
import type { Parts } from '../parts.ts';
import { dataVersion } from '../sql/connect.ts';
import { controlPath, withTimeline } from '../wal/controlbytes.ts';
import type { ControlData } from '../wal/controlfile.ts';

/** Both wait for the disk, and throw what it does. */
export interface TimelineCorrection {
  /** PostgreSQL does not start from such a file: only while the marker of a rewind is there. */
  apply(): Promise<void>;
  /** Leaves alone a file that pg_rewind has written since. */
  undo(): Promise<void>;
}

/**
 * Changes nothing yet. Null: none is needed, or the file has a form that is not known here.
 * @throws PostgresError `from` does not say its timeline
 */
export async function timelineCorrection(
  { places }: Parts,
  { state, timeline, minRecoveryEndTimeline: reached }: ControlData,
  from: Source,
): Promise<TimelineCorrection | null> {
  if ((await dataVersion(places)) >= 16) return null;
  // Crash recovery ends the WAL with a checkpoint.
  if (state !== 'shut down in recovery' || reached <= timeline) return null;
  // These data are kept for an operator: `idleRewind` (rule S7).
  if ((await from.identify()).timeline === timeline) return null;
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

/** In place, as PostgreSQL does it: what differs is within one sector, and a full disk is no obstacle. */
async function overwrite(path: string, bytes: Buffer): Promise<void> {
  await writeFile(path, bytes, { flag: 'r+', flush: true });
}
