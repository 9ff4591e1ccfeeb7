/** Tells whether a standby has room to stream and to be promoted, without waiting for the disk. */
import { statfs } from 'node:fs/promises';
import type { PostgresFacts } from '../../core/model/model.ts';
import type { Places } from '../options.ts';
import { readControlBytes } from '../wal/controlbytes.ts';
import { SEGMENT_BYTES } from './full-disk.ts';

/** Room for postgresql.conf and a timeline history file. */
const SMALL_FILES_BYTES = 64 * 1024;

type Shortage = Pick<PostgresFacts, 'walDiskFull' | 'noRoomToPromote'>;

export class WalSpace {
  readonly #places: Pick<Places, 'dataDir' | 'wal'>;
  readonly #wake: (why: string) => void;
  #asking = false;
  #segmentBytes: number | undefined;
  #shortage: Shortage = {};

  constructor(places: Pick<Places, 'dataDir' | 'wal'>, wake: (why: string) => void) {
    this.#places = places;
    this.#wake = wake;
  }

  /** Returns the last known answer, and starts a new request unless one is pending, as on a hung disk. */
  shortage(): Shortage {
    if (!this.#asking) void this.#ask();
    return this.#shortage;
  }

  async #ask(): Promise<void> {
    const { dataDir, wal } = this.#places;
    this.#asking = true;
    this.#segmentBytes ??= (await readControlBytes(dataDir).catch(() => null))?.walSegmentSize;
    const walFull = await lacksRoom(wal, this.#segmentBytes ?? SEGMENT_BYTES);
    const noRoom = walFull || (await lacksRoom(dataDir, SMALL_FILES_BYTES));
    const changed = noRoom !== (this.#shortage.noRoomToPromote === true);
    this.#shortage = {
      ...(walFull && { walDiskFull: true }),
      ...(noRoom && { noRoomToPromote: true }),
    };
    this.#asking = false;
    if (changed) this.#wake(noRoom ? 'the disk is full' : 'the disk has room again');
  }
}

/** Some file systems report no size, or no number of inodes. */
async function lacksRoom(directory: string, bytes: number): Promise<boolean> {
  const disk = await statfs(directory).catch(() => null);
  if (disk === null || disk.blocks === 0) return false;
  return disk.bavail * disk.bsize < bytes || (disk.files > 0 && disk.ffree === 0);
}
