/** `upgrade.json` in the state directory: how far this member has come, so that a crash is safe at any point (rule S8). */
import { join } from 'node:path';
import { z } from 'zod';
import { makePrivateFolder, readIfThere, writeAtomically } from '../base/files.ts';

const release = z.object({ version: z.int(), system: z.string(), binDir: z.string() });

const schema = z.object({
  /** Of the upgrade. A rollback has the same id. */
  id: z.string(),
  /** See the table of states in member-step.ts. */
  step: z.enum(['converting', 'switching', 'waiting', 'keeping', 'done']),
  /** The real path of the data directory. */
  dataDir: z.string(),
  former: release,
  target: release,
  /** This member has the target's data, and is not cloned. */
  isSource: z.boolean(),
  /** pg_upgrade made them, and has linked the former data into them. */
  converted: z.boolean().optional(),
  /** The links of the former data directory. */
  layout: z.record(z.string(), z.string()),
});

export type Journal = z.infer<typeof schema>;

export const journalFile = (stateDir: string): string => join(stateDir, 'upgrade.json');

/** @throws Error the file is unreadable, which is never taken for no upgrade (rule S4) */
export async function readJournal(stateDir: string): Promise<Journal | null> {
  const text = await readIfThere(journalFile(stateDir));
  try {
    return text === null ? null : schema.parse(JSON.parse(text));
  } catch {
    throw new Error(`${journalFile(stateDir)} is damaged; see docs/guide/major-upgrade.md`);
  }
}

export async function writeJournal(stateDir: string, journal: Journal): Promise<void> {
  await makePrivateFolder(stateDir);
  await writeAtomically(journalFile(stateDir), `${JSON.stringify(journal)}\n`, 0o600);
}
