/** `restore.json` in the state directory exists while this member changes its data, so that a crash is safe (rule S8). */
import { join } from 'node:path';
import { z } from 'zod';
import { makePrivateFolder, readIfThere, removeIfThere, writeAtomically } from '../base/files.ts';

const schema = z.object({
  /**
   * - leaving: the data directory is being moved aside.
   * - installing: on the source, the new data are being moved into place.
   * - waiting: the clone waits for the new primary, and for room.
   * - cloning: until the member streams.
   */
  step: z.enum(['leaving', 'installing', 'waiting', 'cloning']),
  /** The real path of the data directory. */
  dataDir: z.string(),
  /** The links of the former data directory. */
  layout: z.record(z.string(), z.string()),
  /** The name of the folder for the former data. */
  aside: z.string(),
  /** On the source: the folder with the new data, their timeline, and the time of the switch. */
  incoming: z.object({ name: z.string(), timeline: z.int(), at: z.string() }).optional(),
});

export type Journal = z.infer<typeof schema>;

const journalFile = (stateDir: string): string => join(stateDir, 'restore.json');

/** @throws Error the file is unreadable, which is never taken for no restore (rule S4) */
export async function readJournal(stateDir: string): Promise<Journal | null> {
  const text = await readIfThere(journalFile(stateDir));
  try {
    return text === null ? null : schema.parse(JSON.parse(text));
  } catch {
    throw new Error(`${journalFile(stateDir)} is damaged; see docs/design/state-files.md`);
  }
}

export async function writeJournal(stateDir: string, journal: Journal | null): Promise<void> {
  await makePrivateFolder(stateDir);
  if (journal === null) await removeIfThere(journalFile(stateDir));
  else await writeAtomically(journalFile(stateDir), `${JSON.stringify(journal)}\n`, 0o600);
}
