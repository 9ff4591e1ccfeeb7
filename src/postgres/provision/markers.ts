/**
 * Markers record unfinished work across a crash (S7, S8). They live in the state directory, because pg_rewind
 * deletes files in the data directory that its source lacks.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import * as z from 'zod';
import { messageOf } from '../../base/errors.ts';
import { readIfThere, removeIfThere, writePrivate } from '../../base/files.ts';
import { readJson } from '../../base/json-file.ts';
import { PostgresError } from '../postgres.ts';

const work = z.enum(['bootstrap', 'clone', 'rewind']);
const textOrNull = z.string().nullable().catch(null);
const optional = <T>(schema: z.ZodType<T>) => schema.optional().catch(undefined).optional();

const markerSchema = z.object({
  kind: work,
  /** An ISO 8601 time, for display only. */
  startedAt: z.string().catch(''),
  from: textOrNull,
  /** The directory in which a clone is built. The data directory stays intact until the swap. */
  folder: textOrNull,
  /** The copy is complete and only has to replace the data directory. */
  swapping: z.boolean().catch(false),
  /** The incarnation id that the data directory has once the work is done. */
  incarnation: textOrNull,
  /** Earlier unfinished work in the data directory. Its marker is restored if this clone is abandoned. */
  replaces: work.nullable().catch(null),
  /** The system identifier of the cluster that a bootstrap made, once it is known. */
  made: optional(z.string()),
  /** The data that this clone replaces are damaged. They are kept until the new copy has passed a scan. */
  keepsOld: optional(z.boolean()),
  /** A custom method works in the data directory, so its links may lead to another server's files. */
  program: optional(z.boolean()),
  /** A rewind that has not got beyond crash recovery: the data directory is intact. */
  recovering: optional(z.boolean()),
  /** Directories outside the data directory that the work fills. What it left there may be deleted. */
  elsewhere: optional(z.array(z.string()).readonly()),
  /** The links of the data directory that a clone replaces, for the attempts that follow it. */
  layout: optional(z.record(z.string(), z.string())),
});

export type WorkMarker = Readonly<z.infer<typeof markerSchema>>;

export class Markers {
  readonly #stateDir: string;
  readonly #marker: string;
  readonly #incarnation: string;

  constructor(stateDir: string) {
    this.#stateDir = stateDir;
    this.#marker = join(stateDir, 'work.json');
    this.#incarnation = join(stateDir, 'incarnation');
  }

  /**
   * Writes the marker durably.
   * @throws PostgresError if the state directory cannot be written
   */
  async begin(marker: WorkMarker): Promise<void> {
    try {
      await writePrivate(this.#marker, `${JSON.stringify(marker)}\n`);
    } catch (error) {
      throw new PostgresError(
        `cannot write in ${this.#stateDir} (tenure.state_dir): ${messageOf(error)}`,
      );
    }
  }

  async end(): Promise<void> {
    await removeIfThere(this.#marker);
  }

  /** Restores the previous marker, if any, after work that left the data directory unchanged. */
  async abandon(marker: WorkMarker): Promise<void> {
    const { replaces: kind } = marker;
    if (kind === null) return await this.end();
    await this.begin({
      ...marker,
      kind,
      from: null,
      folder: null,
      swapping: false,
      incarnation: null,
      replaces: null,
    });
  }

  /** @throws Error if the marker is invalid, which an operator must resolve (S4) */
  async read(): Promise<WorkMarker | null> {
    const remedy = 'it must be JSON whose "kind" is bootstrap, clone or rewind';
    return await readJson(this.#marker, markerSchema, { remedy });
  }

  /** The id of this copy of the data directory, or null if none was recorded. */
  async incarnation(): Promise<string | null> {
    const text = (await readIfThere(this.#incarnation))?.trim();
    return text ? text : null;
  }

  async setIncarnation(id: string): Promise<void> {
    await writePrivate(this.#incarnation, `${id}\n`);
  }
}

export function newIncarnation(): string {
  return randomUUID();
}

/** Whether {@link newIncarnation} can have made it. */
export function isIncarnation(text: string): boolean {
  return /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(text);
}
