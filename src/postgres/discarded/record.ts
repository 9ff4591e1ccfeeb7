/**
 * The folders `<state_dir>/discarded/<id>`, each with the WAL beyond one fork and its record. They lie outside the data
 * directory, because pg_rewind deletes or overwrites the files in pg_wal.
 */
import { join } from 'node:path';
import * as z from 'zod';
import {
  DISCARDED_ID,
  type DiscardedCommits,
  discardedCommits,
} from '../../base/discarded-commits.ts';
import { entriesOf, makePrivateFolder, syncFolder } from '../../base/files.ts';
import { readJson, writeJson } from '../../base/json-file.ts';

const RECORD = 'record.json';

const schema = () =>
  discardedCommits().extend({
    keptUntil: z.iso.datetime(),
    keptMs: z.number().optional(),
    wal: z.object({
      systemIdentifier: z.string(),
      version: z.int(),
      segmentSize: z.int(),
      timeline: z.int(),
      history: z.array(z.object({ timeline: z.int(), switchLsn: z.number(), reason: z.string() })),
      forkLsn: z.number(),
      /** The end of the last commit record in `segments`. */
      endLsn: z.number(),
      /** Consecutive. The first is later than the fork if PostgreSQL had already recycled WAL. */
      segments: z.array(z.string().regex(/^[0-9A-F]{24}$/)),
    }),
  });

export interface DiscardedRecord extends DiscardedCommits {
  /** For how long daemons have kept it, by their monotonic clocks. */
  readonly keptMs?: number | undefined;
  readonly wal: Readonly<z.infer<ReturnType<typeof schema>>['wal']>;
}

const discardedRoot = (stateDir: string): string => join(stateDir, 'discarded');

export const folderOf = (stateDir: string, id: string): string => join(discardedRoot(stateDir), id);

export const keptBytes = ({ wal }: DiscardedRecord): number =>
  wal.segments.length * wal.segmentSize;

/** Oldest first. A folder without a valid record is left alone. */
export async function readRecords(stateDir: string): Promise<DiscardedRecord[]> {
  const records: DiscardedRecord[] = [];
  for (const id of await entriesOf(discardedRoot(stateDir))) {
    if (!DISCARDED_ID.test(id)) continue;
    const record = await readJson(join(folderOf(stateDir, id), RECORD), schema(), 'ignore');
    if (record?.id === id) records.push(record);
  }
  return records.sort((a, b) => Date.parse(a.at) - Date.parse(b.at));
}

export async function writeRecord(stateDir: string, record: DiscardedRecord): Promise<void> {
  const folder = folderOf(stateDir, record.id);
  await makePrivateFolder(folder);
  await writeJson(join(folder, RECORD), record);
  for (const parent of [discardedRoot(stateDir), stateDir]) await syncFolder(parent);
}
