/** Reads the segment files of a fork. The calls block, so only the reader makes them. */
import { closeSync, constants, fstatSync, openSync, readSync, statSync } from 'node:fs';
import { PAGE_BYTES, SEGMENT_BLOCKS, type Size } from './messages.ts';

const SEGMENT_BYTES = SEGMENT_BLOCKS * PAGE_BYTES;
/** A chunk fits into the processor's cache. */
export const CHUNK_BLOCKS = 32;

/** Linux's EIO, ENODATA, EBADMSG and EUCLEAN, with which disks and file systems report a bad block. */
const UNREADABLE = [-5, -61, -74, -117];

declare const WebAssembly: {
  readonly Memory: new (size: { initial: number }) => { readonly buffer: ArrayBuffer };
};

/** O_DIRECT needs an aligned buffer, which Node.js offers only as WebAssembly's memory, in units of 64 kB. */
export const chunk = new Uint8Array(
  new WebAssembly.Memory({ initial: (CHUNK_BLOCKS * PAGE_BYTES) / 65_536 }).buffer,
);

const [, , dataDir] = process.argv;

const pathOf = (file: string, segment: number): string =>
  `${dataDir}/${file}${segment === 0 ? '' : `.${segment}`}`;

const bytesOf = (file: string, segment: number): number | null =>
  statSync(pathOf(file, segment), { throwIfNoEntry: false })?.size ?? null;

export function sizeOf(file: string): Size {
  let segment = 0;
  let bytes = bytesOf(file, segment);
  if (bytes === null) return { bytes, hasLostSegment: false };
  while (bytes === SEGMENT_BYTES) bytes = bytesOf(file, ++segment) ?? 0;
  // A truncation leaves empty segments behind.
  const hasLostSegment = (bytesOf(file, segment + 1) ?? 0) > 0;
  return { bytes: segment * SEGMENT_BYTES + bytes, hasLostSegment };
}

/** An open segment. One that does not exist has no pages. */
export class Segment {
  readonly #file: string;
  readonly #number: number;
  readonly #descriptor: number | null;

  /**
   * @param block any block of the segment
   * @param isDirect bypasses the page cache, where the file system can
   */
  constructor(file: string, block: number, isDirect: boolean) {
    this.#file = file;
    this.#number = Math.floor(block / SEGMENT_BLOCKS);
    this.#descriptor = open(pathOf(file, this.#number), isDirect);
  }

  /** The length of the whole fork in blocks. */
  get forkLength(): number {
    const bytes = this.#descriptor === null ? 0 : fstatSync(this.#descriptor).size;
    const isOnlySegment = this.#number === 0 && bytes < SEGMENT_BYTES;
    return Math.floor((isOnlySegment ? bytes : (sizeOf(this.#file).bytes ?? 0)) / PAGE_BYTES);
  }

  /**
   * Fills {@link chunk}. Like PostgreSQL, it ignores a partial page at the end.
   * @returns the number of pages, or null if the disk cannot read them
   */
  read(block: number, count: number): number | null {
    if (this.#descriptor === null) return 0;
    try {
      const position = (block % SEGMENT_BLOCKS) * PAGE_BYTES;
      const bytes = readSync(this.#descriptor, chunk, 0, count * PAGE_BYTES, position);
      return Math.floor(bytes / PAGE_BYTES);
    } catch (error) {
      if (UNREADABLE.includes((error as NodeJS.ErrnoException).errno ?? 0)) return null;
      throw error;
    }
  }

  close(): void {
    if (this.#descriptor !== null) closeSync(this.#descriptor);
  }
}

function open(path: string, isDirect: boolean): number | null {
  try {
    return openSync(path, constants.O_RDONLY | (isDirect ? constants.O_DIRECT : 0));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return null;
    if (code === 'EINVAL' && isDirect) return open(path, false);
    throw error;
  }
}
