/** Reads what PostgreSQL has logged since the last call: from the relay's file, and from those of `logging_collector`. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { isMissing, readIfThere, removeIfThere } from '../../base/files.ts';
import type { Places } from '../options.ts';
import { type Hints, hintsIn } from './log-lines.ts';
import { hintFile } from './log-relay.ts';

/** Of a flood, only the end is read. A damaged page that clients keep meeting is logged again. */
const MOST_BYTES = 1024 ** 2;

export class LogReader {
  readonly #places: Places;
  /** How far the collector's present file has been read. */
  #collected: { readonly path: string; readonly offset: number } | null = null;

  constructor(places: Places) {
    this.#places = places;
  }

  /** The relay's file is removed only after `check` has returned, so that a restart of the daemon loses no hint. */
  async read(check: (hints: Hints) => Promise<void>): Promise<void> {
    const path = hintFile(this.#places);
    const relayed = await readIfThere(path);
    const hints = hintsIn(`${relayed ?? ''}\n${await this.#readCollected()}`);
    if (hints.places.length > 0 || hints.isVague) await check(hints);
    // A line that has arrived meanwhile is left for the next call.
    if (relayed !== null && (await readIfThere(path)) === relayed) await removeIfThere(path);
  }

  async #readCollected(): Promise<string> {
    const { dataDir } = this.#places;
    // Each destination has the same messages, so the first one is enough.
    const name = /^\w+ (.+)$/m.exec(
      (await readIfThere(join(dataDir, 'current_logfiles'))) ?? '',
    )?.[1];
    if (name === undefined) return '';
    const path = resolve(dataDir, name);
    try {
      const { size } = await stat(path);
      const { offset = 0 } = this.#collected?.path === path ? this.#collected : {};
      const start = Math.max(offset <= size ? offset : 0, size - MOST_BYTES);
      this.#collected = { path, offset: size };
      return start === size ? '' : await text(createReadStream(path, { start, end: size - 1 }));
    } catch (error) {
      if (isMissing(error)) return '';
      throw error;
    }
  }
}
