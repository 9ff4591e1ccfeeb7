/**
 * Picks up certificates that were renewed on disk without a reload. Open connections survive an expiry, so
 * it could go unnoticed for months, until no member can reconnect. Also retries a password that was
 * reloaded before the server knew it.
 */
import { stat } from 'node:fs/promises';
import { type Clock, within } from '../base/clock.ts';

/** Minimum interval between checks. */
const CHECK_INTERVAL_MS = 10_000;
/** Timeout for checking that the files exist. */
const DISK_MS = 2000;

export interface RenewedFilesOptions {
  readonly clock: Clock;
  readonly files: () => readonly string[];
  /** Reads the files synchronously and applies them if they have changed. Fails if they are unusable. */
  readonly renew: () => Promise<void>;
}

export class RenewedFiles {
  readonly #options: RenewedFilesOptions;
  #checkedAt = Number.NEGATIVE_INFINITY;
  #checking = false;

  constructor(options: RenewedFilesOptions) {
    this.#options = options;
  }

  /** Starts a check in the background, for example after a connection has failed or was refused. */
  checkSoon(): void {
    const now = this.#options.clock.now();
    if (this.#checking || now - this.#checkedAt < CHECK_INTERVAL_MS) return;
    this.#checkedAt = now;
    this.#checking = true;
    this.#check()
      // A file may be half written or briefly missing. The next check tries again.
      .catch(() => undefined)
      .finally(() => {
        this.#checking = false;
      });
  }

  async #check(): Promise<void> {
    const { clock, files, renew } = this.#options;
    // `renew` reads synchronously, so first make sure that the disk does not hang.
    await within(clock, DISK_MS, 'certificates', Promise.all(files().map((path) => stat(path))));
    await renew();
  }
}
