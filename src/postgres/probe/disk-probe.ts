/**
 * Checks that a running server's disk still accepts writes. On a hung disk PostgreSQL answers queries from memory, and
 * only commits wait (field D67). The probe sets and syncs the timestamps of PG_VERSION, and then writes to the WAL's disk,
 * which may be another one (wal-flush.ts). It leaves no files behind.
 */
import { open } from 'node:fs/promises';
import type { Clock } from '../../base/clock.ts';

/** Pause between probes, ms. Each one writes to the file system's journal. */
const INTERVAL_MS = 5000;

export class DiskProbe {
  readonly #clock: Clock;
  readonly #touch: (advanced: () => void) => Promise<void>;
  #begunAt: number | null = null;
  #endedAt = Number.NEGATIVE_INFINITY;

  /** `touch` writes to the disk, and may never settle. */
  constructor(clock: Clock, touch: (advanced: () => void) => Promise<void>) {
    this.#clock = clock;
    this.#touch = touch;
  }

  /** When the running probe began its current step, monotonic ms; null if none is running. */
  get pendingSince(): number | null {
    return this.#begunAt;
  }

  /** Starts a probe if one is due, and returns at once. Only one runs at a time, because it may block a thread. */
  startIfDue(everyMs: number = INTERVAL_MS): void {
    if (this.#begunAt !== null || this.#clock.now() - this.#endedAt < everyMs) return;
    const advanced = (): void => {
      this.#begunAt = this.#clock.now();
    };
    advanced();
    const end = (): void => {
      this.#begunAt = null;
      this.#endedAt = this.#clock.now();
    };
    // An error also shows that the disk responds. PostgreSQL handles disk errors itself.
    this.#touch(advanced).then(end, end);
  }
}

/** Sets the times of a path, durably. */
export async function touch(path: string): Promise<void> {
  await using handle = await open(path, 'r');
  const now = new Date();
  await handle.utimes(now, now);
  await handle.sync();
}
