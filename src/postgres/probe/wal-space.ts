/** Tells whether a standby's WAL disk has room for another segment, without waiting for the disk. */
import { statfs } from 'node:fs/promises';
import { SEGMENT_BYTES } from './full-disk.ts';

export class WalSpace {
  readonly #directory: string;
  #asking = false;
  #full = false;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Returns the last known answer, and starts a new request unless one is pending, as on a hung disk. */
  isFull(): boolean {
    if (!this.#asking) void this.#ask();
    return this.#full;
  }

  async #ask(): Promise<void> {
    this.#asking = true;
    const disk = await statfs(this.#directory).catch(() => null);
    // Some FUSE file systems report no size at all.
    this.#full = disk !== null && disk.blocks > 0 && disk.bavail * disk.bsize < SEGMENT_BYTES;
    this.#asking = false;
  }
}
