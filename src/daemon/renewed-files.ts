/**
 * Picks up certificates that were renewed on disk without a reload. Open connections survive an expiry, so
 * it could go unnoticed for months, until no member can reconnect. Also retries a password that was
 * reloaded before the server knew it.
 */
import { stat } from 'node:fs/promises';
import { throttled } from '../base/background.ts';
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

/**
 * Returns a function that starts a check in the background, for example after a connection has failed or was refused.
 * A file may be half written or briefly missing. The next check tries again.
 */
export function renewalCheck({ clock, files, renew }: RenewedFilesOptions): () => void {
  return throttled(clock, CHECK_INTERVAL_MS, async () => {
    // `renew` reads synchronously, so first make sure that the disk does not hang.
    await within(clock, DISK_MS, 'certificates', Promise.all(files().map((path) => stat(path))));
    await renew();
  });
}
