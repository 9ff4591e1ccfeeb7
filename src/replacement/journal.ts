/** A file in the state directory with this member's step. It is synced before each step, so a crash is safe (rule S8). */
import type { z } from 'zod';
import { writePrivate } from '../base/files.ts';
import { readJson } from '../base/json-file.ts';

export interface JournalFile<Entry> {
  /** As it is on disk. Null: there is no file. */
  readonly entry: Entry | null;
  write(entry: Entry | null): Promise<void>;
}

/** @throws Error the file is unreadable or damaged, which is never taken for absent (rule S4) */
export async function openJournal<Entry>(
  path: string,
  schema: z.ZodType<Entry>,
  manualPage: string,
): Promise<JournalFile<Entry>> {
  const journal: JournalFile<Entry> & { entry: Entry | null } = {
    entry: await readJson(path, schema, { remedy: `see ${manualPage}` }),
    async write(entry: Entry | null): Promise<void> {
      // `writeJson` would skip an unchanged file, which an interrupted attempt may have left unsynced.
      await writePrivate(path, entry === null ? null : `${JSON.stringify(entry)}\n`);
      journal.entry = entry;
    },
  };
  return journal;
}
