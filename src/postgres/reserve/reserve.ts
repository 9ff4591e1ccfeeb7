/**
 * Holds space on one file system in a deleted, open file. No clone, rewind, backup or upgrade sees such a file, and
 * after a reboot its space is free for etcd and the daemon to start.
 */
import { type FileHandle, open, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { readIfThere, removeIfThere, writeAtomically } from '../../base/files.ts';
import type { DiskReserve } from '../../protocol/disk-reserve.ts';
import { runOrThrow } from '../exec/run.ts';
import type { Places } from '../options.ts';
import {
  freeToHold,
  fullBelow,
  nextParts,
  PARTS,
  partsAfterRestart,
  reserveBytes,
} from './plan.ts';

/** PostgreSQL's tools skip this prefix, should a crash leave the empty file behind. */
const NAME = 'pgsql_tmp.tenure-reserve';
/** The delay of an allocation after a failure. */
const RETRY_MS = 20_000;
const ALLOCATE_MS = 30_000;

const recordOf = (stateDir: string, use: DiskReserve['use']): string =>
  join(stateDir, `reserve.${use}`);

const recordedBytes = async (record: string): Promise<number> =>
  Math.max(0, Number(await readIfThere(record)) || 0);

export type LiveServer = Pick<Places, 'dataDir' | 'stateDir'>;

/** The free space below which the daemon takes the file system of `folder` for full. 0 if it has no reserve. */
export async function fullBelowOn(
  folder: string,
  { dataDir, stateDir }: LiveServer,
): Promise<number> {
  const { dev } = await stat(folder);
  const has = async (path: string): Promise<boolean> =>
    (await stat(path).catch(() => null))?.dev === dev;
  const use = (await has(dataDir)) ? 'data' : (await has(join(dataDir, 'pg_wal'))) && 'wal';
  const bytes = use ? await recordedBytes(recordOf(stateDir, use)) : 0;
  return bytes > 0 ? fullBelow(bytes) : 0;
}

export class Reserve {
  readonly #clock: Clock;
  readonly #use: DiskReserve['use'];
  /** Has the reserve's size, and so tells a used reserve from one that never had room. */
  readonly #record: string;
  #file: { readonly handle: FileHandle; readonly device: number } | null = null;
  #bytes: number | null = null;
  #parts = 0;
  #allocateAt = Number.NEGATIVE_INFINITY;
  #disk = { freeBytes: 0, totalBytes: 0 };

  constructor(clock: Clock, stateDir: string, use: DiskReserve['use']) {
    this.#clock = clock;
    this.#use = use;
    this.#record = recordOf(stateDir, use);
  }

  /** Null: there is no reserve. */
  get status(): DiskReserve | null {
    const bytes = this.#bytes;
    if (this.#file === null || !bytes) return null;
    const { freeBytes, totalBytes } = this.#disk;
    const released = PARTS - this.#parts;
    return {
      use: this.#use,
      bytes,
      heldBytes: (this.#parts * bytes) / PARTS,
      usableBytes: released > 0 ? 0 : Math.max(0, freeBytes - fullBelow(bytes)),
      lackingBytes: released > 0 ? Math.max(0, freeToHold(released, bytes) - freeBytes) : 0,
      totalBytes,
    };
  }

  /** Of the file system. Null: there is no reserve. */
  get device(): number | null {
    return this.#file?.device ?? null;
  }

  /**
   * Measures the free space, and releases or allocates accordingly. Calls must not overlap.
   * @param growsTo no released part is taken back beyond this number, unless the disk has room to spare
   */
  async adjust(
    folder: string,
    configured: number | undefined,
    keepsLast: boolean,
    growsTo = PARTS,
  ): Promise<void> {
    const { bavail, blocks, bsize, type } = await statfs(folder);
    const freeBytes = bavail * bsize;
    this.#disk = { freeBytes, totalBytes: blocks * bsize };
    const wanted = reserveBytes(blocks * bsize, type, configured);
    this.#bytes ??= await recordedBytes(this.#record);
    if (wanted === 0) return await this.remove();
    if (this.#file !== null && this.#file.device !== (await stat(folder)).dev) await this.remove();
    // A reserve is made or enlarged only with room to spare, so that it never fills the disk itself.
    const hasRoom = freeBytes >= 2 * wanted;
    const bytes = hasRoom ? wanted : Math.min(wanted, this.#bytes);
    if (bytes === 0) return;
    const most = hasRoom ? PARTS : Math.max(this.#parts, growsTo);
    const parts =
      this.#file === null
        ? partsAfterRestart(bytes, freeBytes)
        : Math.min(nextParts(this.#parts, bytes, freeBytes), most);
    if (this.#file !== null && parts === 0 && keepsLast) return;
    if (this.#file === null || parts !== this.#parts || bytes !== this.#bytes)
      await this.#hold(folder, bytes, parts);
  }

  async #hold(folder: string, bytes: number, parts: number): Promise<void> {
    const length = (parts * bytes) / PARTS;
    const growth = length - (this.status?.heldBytes ?? 0);
    if (growth > 0 && this.#clock.now() < this.#allocateAt) return;
    this.#allocateAt = this.#clock.now() + RETRY_MS;
    const file = this.#file ?? (await openDeleted(folder));
    try {
      await (growth > 0 ? this.#allocate(file.handle, length) : file.handle.truncate(length));
    } catch (error) {
      // A failed allocation may keep a part of the space.
      await (this.#file === null ? file.handle.close() : file.handle.truncate(length - growth));
      throw error;
    }
    this.#allocateAt = Number.NEGATIVE_INFINITY;
    const resized = bytes !== this.#bytes;
    [this.#file, this.#bytes, this.#parts] = [file, bytes, parts];
    this.#disk.freeBytes -= growth;
    // ext4 reuses freed blocks only after its journal has committed.
    if (growth < 0) await file.handle.sync();
    if (resized) await writeAtomically(this.#record, String(bytes), 0o600);
  }

  async #allocate({ fd }: FileHandle, length: number): Promise<void> {
    await runOrThrow({
      file: 'fallocate',
      args: ['-l', String(length), '/proc/self/fd/0'],
      stdin: fd,
      clock: this.#clock,
      timeoutMs: ALLOCATE_MS,
    });
  }

  /** Frees the space, and forgets that there was a reserve. */
  async remove(): Promise<void> {
    await this.close();
    if (this.#bytes !== 0) await removeIfThere(this.#record);
    this.#bytes = 0;
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = null;
    await file?.handle.close();
  }
}

async function openDeleted(folder: string): Promise<{ handle: FileHandle; device: number }> {
  const path = join(folder, NAME);
  const handle = await open(path, 'w', 0o600);
  try {
    await rm(path, { force: true });
    return { handle, device: (await handle.stat()).dev };
  } catch (error) {
    await handle.close();
    throw error;
  }
}
