/**
 * Times a flush as PostgreSQL makes one for a commit: a durable write into an existing file on the WAL's disk. A change of
 * timestamps would not do, because the kernel writes the file system's journal outside a container's I/O limit.
 */
import { constants, type FileHandle, open, stat } from 'node:fs/promises';
import { O_TMPFILE } from '../../base/users/path-control.ts';
import type { Parts } from '../parts.ts';
import { touch } from './disk-probe.ts';

const BLOCK = Buffer.alloc(4096);
/** A disk that is limited to a few writes a second completes the first one at once after a pause. */
const WRITES = 2;

export interface Flush {
  /** The `st_dev` of pg_wal. */
  readonly device: number;
  readonly ms: number;
  /** How long a request took just before that needs no disk. */
  readonly withoutDiskMs: number;
}

export class WalFlush {
  readonly #parts: Pick<Parts, 'places' | 'postmaster'>;
  /** The file has no name, so that no backup or clone sees it. */
  #file: FileHandle | null = null;

  constructor(parts: Pick<Parts, 'places' | 'postmaster'>) {
    this.#parts = parts;
  }

  /** One call at a time. It may never settle. @param advanced called after each completed write */
  async measure(advanced: () => void): Promise<Flush> {
    const { places, postmaster } = this.#parts;
    const flags = O_TMPFILE | constants.O_WRONLY | constants.O_DSYNC;
    // Not every file system has such files, and a full one has no room for it.
    this.#file ??= await open(places.wal, flags, 0o600).catch(() => null);
    const askedAt = performance.now();
    const { dev: device } = await stat(places.wal);
    const withoutDiskMs = performance.now() - askedAt;
    const ms = this.#file && (await write(this.#file, advanced).catch(() => null));
    if (ms === null || postmaster.current() === null) this.close();
    return { device, withoutDiskMs, ms: ms ?? (await timed(() => touch(places.wal))) };
  }

  /** An open file would keep the volume of a stopped server from being unmounted. */
  close(): void {
    this.#file?.close().catch(() => undefined);
    this.#file = null;
  }
}

/** Returns the time of the slowest write. */
async function write(file: FileHandle, advanced: () => void): Promise<number> {
  let ms = 0;
  for (let count = 0; count < WRITES; count += 1) {
    ms = Math.max(ms, await timed(() => file.write(BLOCK, 0, BLOCK.length, 0)));
    advanced();
  }
  return ms;
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedAt = performance.now();
  await work();
  return performance.now() - startedAt;
}
