/** The WAL segments that are in the repository. A large database has a million, so no object or text is kept for each. */
import * as z from 'zod';
import type { PgBackRest } from './pgbackrest.ts';
import type { Task } from './task.ts';

const STALL_MS = 10 * 60_000;
/** A segment's file in the JSON of `repo-ls`. */
const ENTRY = /["/]([\dA-F]{24})-[\da-f]{40}(?:\.(?:gz|bz2|lz4|zst))?"\s*:\s*(\{[^}]*\})/g;

const fileSchema = z.object({ size: z.number().optional(), time: z.number().optional() });

export interface ArchivedSegment {
  /** When the file was written, epoch ms. */
  readonly at: number;
  /** False: the file is empty, or there are two with different contents, which archive-get rejects. */
  readonly isUsable: boolean;
}

export type Segments = Pick<ReadonlyMap<string, ArchivedSegment>, 'get' | 'has' | 'size'>;

export const directoryOf = (segment: string): string => segment.slice(0, 16);
const indexOf = (segment: string): number => Number.parseInt(segment.slice(16), 16);

export class ArchiveListing implements Segments {
  /** By directory and position in it, the files' times. */
  readonly #times = new Map<string, number[]>();
  readonly #unusable = new Set<string>();
  #unread = '';

  get size(): number {
    let count = 0;
    for (const times of this.#times.values()) count += times.filter(Number.isFinite).length;
    return count;
  }

  get(name: string): ArchivedSegment | undefined {
    const at = this.#times.get(directoryOf(name))?.[indexOf(name)];
    return at === undefined ? undefined : { at, isUsable: !this.#unusable.has(name) };
  }

  has(name: string): boolean {
    return this.get(name) !== undefined;
  }

  /** The last segment of each directory, in ascending order. */
  lastSegments(): string[] {
    const hex = (index: number): string => index.toString(16).toUpperCase().padStart(8, '0');
    return [...this.#times].map(([directory, { length }]) => directory + hex(length - 1)).sort();
  }

  /** Takes the output of `repo-ls`, in pieces that may end anywhere. */
  read(piece: string): void {
    const text = this.#unread + piece;
    this.#unread = text.slice(text.lastIndexOf('}') + 1);
    for (const [, match = '', json = ''] of text.matchAll(ENTRY)) {
      const { size, time } = fileSchema.parse(JSON.parse(json));
      if (time === undefined) continue;
      // V8's substring would keep the whole piece in memory.
      const name = Buffer.from(match).toString();
      if (size === 0 || this.has(name)) this.#unusable.add(name);
      this.#times.getOrInsert(directoryOf(name), [])[indexOf(name)] = time * 1000;
    }
  }

  /** @param later a listing of only that directory */
  replace(directory: string, later: ArchiveListing): this {
    this.#times.delete(directory);
    for (const name of this.#unusable)
      if (directoryOf(name) === directory) this.#unusable.delete(name);
    for (const [name, times] of later.#times) this.#times.set(name, times);
    for (const name of later.#unusable) this.#unusable.add(name);
    return this;
  }
}

/** @param directory lists only this one of the archive's directories */
export async function listSegments(
  task: Task,
  tool: PgBackRest,
  archiveId: string,
  directory?: string,
): Promise<ArchiveListing> {
  const path = ['archive', tool.stanza, archiveId, ...(directory ? [directory] : [])].join('/');
  const listing = new ArchiveListing();
  let failure: unknown;
  const onOutput = (chunk: Buffer): void => {
    try {
      listing.read(chunk.toString('latin1'));
    } catch (error) {
      failure ??= error;
    }
  };
  const words = ['repo-ls', '--recurse', path];
  const end = await tool.run(task, words, { output: 'json' }, { stallMs: STALL_MS, onOutput });
  if (failure !== undefined) throw failure;
  // Files that were not read would count as missing.
  if (!/[{}]\s*\}\s*$/.test(end)) throw new Error(`the listing of ${path} is incomplete`);
  return listing;
}
