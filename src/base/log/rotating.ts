/** The file `patroni.log` in `log.dir`, which is rotated to `.1`, `.2`, … as Patroni does. */

import { closeSync, fchmodSync, fstatSync, mkdirSync, openSync } from 'node:fs';
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { unlessMissing } from '../files.ts';
import type { Target } from './writer.ts';

/** Patroni's file name, so that existing log collectors keep working. */
const NAME = 'patroni.log';

export interface LogFile {
  readonly dir: string;
  /** The size in bytes at which the file is rotated. */
  readonly maximumSize: number;
  /** How many rotated files are kept. With 0 the file is never rotated. */
  readonly kept: number;
  /** The file's mode, regardless of the umask. */
  readonly mode: number;
}

export class RotatingFile implements Target {
  readonly #options: LogFile;
  readonly #path: string;
  #fd: number;
  #size: number;

  /** @throws Error the file cannot be opened */
  constructor(options: LogFile) {
    this.#options = options;
    this.#path = join(options.dir, NAME);
    mkdirSync(options.dir, { recursive: true, mode: 0o700 });
    this.#fd = this.#open();
    this.#size = fstatSync(this.#fd).size;
  }

  get fd(): number {
    return this.#fd;
  }

  wrote(bytes: number): void {
    this.#size += bytes;
  }

  isFull(bytes: number): boolean {
    const { kept, maximumSize } = this.#options;
    return kept > 0 && this.#size > 0 && this.#size + bytes > maximumSize;
  }

  /** Rotates the files. If renaming fails, logging continues in the current file. */
  async rotate(): Promise<void> {
    // Reset even on failure, or every write would retry and shift the older files again.
    this.#size = 0;
    for (let number = this.#options.kept; number > 0; number--) {
      const from = number === 1 ? this.#path : `${this.#path}.${number - 1}`;
      await rename(from, `${this.#path}.${number}`).catch(unlessMissing);
    }
    await rm(`${this.#path}.${this.#options.kept + 1}`, { force: true });
    const before = this.#fd;
    this.#fd = this.#open();
    closeSync(before);
  }

  #open(): number {
    const fd = openSync(this.#path, 'a', this.#options.mode);
    fchmodSync(fd, this.#options.mode);
    return fd;
  }
}
