/** The WAL segments that are in the repository. */
import * as z from 'zod';
import type { PgBackRest } from './pgbackrest.ts';
import type { Task } from './task.ts';

/** Room for more than a million segments. */
const LISTING = { timeoutMs: 10 * 60_000, keptBytes: 256 * 1024 ** 2 };
const SEGMENT_FILE = /(?:^|\/)([\dA-F]{24})-[\da-f]{40}(?:\.(?:gz|bz2|lz4|zst))?$/;

const listingSchema = z.record(
  z.string(),
  z.object({ size: z.number().optional(), time: z.number().optional() }),
);

export interface ArchivedSegment {
  /** When the file was written, epoch ms. */
  readonly at: number;
  /** False: the file is empty, or there are two with different contents, which archive-get rejects. */
  readonly isUsable: boolean;
}

export type Segments = ReadonlyMap<string, ArchivedSegment>;

export const directoryOf = (segment: string): string => segment.slice(0, 16);

/** @param directory lists only this one of the archive's directories */
export async function listSegments(
  task: Task,
  tool: PgBackRest,
  archiveId: string,
  directory?: string,
): Promise<Segments> {
  const path = ['archive', tool.stanza, archiveId, ...(directory ? [directory] : [])].join('/');
  const text = await tool.run(task, ['repo-ls', '--recurse', path], { output: 'json' }, LISTING);
  const segments = new Map<string, ArchivedSegment>();
  for (const [file, { size, time }] of Object.entries(listingSchema.parse(JSON.parse(text)))) {
    const name = SEGMENT_FILE.exec(file)?.[1];
    if (name !== undefined && time !== undefined)
      segments.set(name, { at: time * 1000, isUsable: size !== 0 && !segments.has(name) });
  }
  return segments;
}
