/**
 * Certificates that were renewed on disk without a reload. Their end is no event: open connections go on, and
 * when the next one has to be made, perhaps months later, no member of the cluster gets in any more. And a
 * password that was read before the other side knew it.
 */
import { stat } from 'node:fs/promises';
import { type Clock, within } from '../base/clock.ts';

/** From look to look, ms. */
const EVERY_MS = 10_000;
/** For the disk to say that the files are there, ms. */
const DISK_MS = 2000;

export interface RenewedFilesOptions {
  readonly clock: Clock;
  readonly files: () => readonly string[];
  /** Reads them, at once, and uses them if they are others than before. Rejects or throws where they cannot be used. */
  readonly renew: () => Promise<void>;
}

export class RenewedFiles {
  readonly #options: RenewedFilesOptions;
  #lookedAt = Number.NEGATIVE_INFINITY;
  #looking = false;

  constructor(options: RenewedFilesOptions) {
    this.#options = options;
  }

  /** The other side does not answer, or does not let us in. Returns at once. */
  suspect(): void {
    const now = this.#options.clock.now();
    if (this.#looking || now - this.#lookedAt < EVERY_MS) return;
    this.#lookedAt = now;
    this.#looking = true;
    this.#look()
      // Half written, or not there for a moment: the next look finds them.
      .catch(() => undefined)
      .finally(() => {
        this.#looking = false;
      });
  }

  async #look(): Promise<void> {
    const { clock, files, renew } = this.#options;
    // They are read without waiting, which a disk that hangs must not hold up.
    await within(clock, DISK_MS, 'certificates', Promise.all(files().map((path) => stat(path))));
    await renew();
  }
}
