/**
 * Markers record unfinished work across a crash (S7, S8). They live in the state directory, because pg_rewind
 * deletes files in the data directory that its source lacks.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import {
  makePrivateFolder,
  readIfThere,
  removeIfThere,
  writeAtomically,
} from '../../base/files.ts';
import type { InterruptedWork } from '../../core/model/model.ts';
import { PostgresError } from '../postgres.ts';

export interface WorkMarker {
  readonly kind: InterruptedWork;
  /** An ISO 8601 time, for display only. */
  readonly startedAt: string;
  readonly from: string | null;
  /** The directory in which a clone is built. The data directory stays intact until the swap. */
  readonly folder: string | null;
  /** The copy is complete and only has to replace the data directory. */
  readonly swapping: boolean;
  /** The incarnation id that the data directory has once the work is done. */
  readonly incarnation: string | null;
  /** Earlier unfinished work in the data directory. Its marker is restored if this clone is abandoned. */
  readonly replaces: InterruptedWork | null;
  /** The system identifier of the cluster that a bootstrap made, once it is known. */
  readonly made?: string;
  /** A custom method works in the data directory, so its links may lead to another server's files. */
  readonly program?: boolean;
  /** A rewind that has not got beyond crash recovery: the data directory is intact. */
  readonly recovering?: boolean;
  /** Directories outside the data directory that the work fills. What it left there may be deleted. */
  readonly elsewhere?: readonly string[];
  /** The links of the data directory that a clone replaces, for the attempts that follow it. */
  readonly layout?: Readonly<Record<string, string>>;
}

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
      await makePrivateFolder(this.#stateDir);
      await writeAtomically(this.#marker, `${JSON.stringify(marker)}\n`, 0o600);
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

  /** @throws PostgresError if the marker is invalid, which an operator must resolve (S4) */
  async read(): Promise<WorkMarker | null> {
    const text = await readIfThere(this.#marker);
    if (text === null) return null;
    let value: Partial<Record<keyof WorkMarker, unknown>>;
    try {
      value = JSON.parse(text) as typeof value;
    } catch {
      throw new PostgresError(`${this.#marker} is not valid JSON`);
    }
    const { kind } = value;
    if (!isWork(kind)) {
      throw new PostgresError(
        `${this.#marker} is invalid: "kind" must be bootstrap, clone or rewind`,
      );
    }
    const textOf = (field: keyof WorkMarker): string | null => {
      const found = value[field];
      return typeof found === 'string' ? found : null;
    };
    return {
      kind,
      startedAt: textOf('startedAt') ?? '',
      from: textOf('from'),
      folder: textOf('folder'),
      swapping: value.swapping === true,
      incarnation: textOf('incarnation'),
      replaces: isWork(value.replaces) ? value.replaces : null,
      ...(typeof value.made === 'string' && { made: value.made }),
      ...(value.program === true && { program: true }),
      ...(value.recovering === true && { recovering: true }),
      ...(Array.isArray(value.elsewhere) && {
        elsewhere: value.elsewhere.filter((path): path is string => typeof path === 'string'),
      }),
      ...(typeof value.layout === 'object' && {
        layout: Object.fromEntries(
          Object.entries(value.layout ?? {}).filter(([, path]) => typeof path === 'string'),
        ),
      }),
    };
  }

  /** The id of this copy of the data directory, or null if none was recorded. */
  async incarnation(): Promise<string | null> {
    const text = (await readIfThere(this.#incarnation))?.trim();
    return text ? text : null;
  }

  async setIncarnation(id: string): Promise<void> {
    await makePrivateFolder(this.#stateDir);
    await writeAtomically(this.#incarnation, `${id}\n`, 0o600);
  }
}

function isWork(value: unknown): value is InterruptedWork {
  return value === 'bootstrap' || value === 'clone' || value === 'rewind';
}

export function newIncarnation(): string {
  return randomUUID();
}

/** Whether {@link newIncarnation} can have made it. */
export function isIncarnation(text: string): boolean {
  return /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(text);
}
