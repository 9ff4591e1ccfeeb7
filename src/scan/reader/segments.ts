/** Reads the segment files of a fork. The calls block, so only the reader makes them. */
import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
} from 'node:fs';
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

export function sizeOf(file: string, measure = bytesOf): Size {
  let segment = 0;
  let bytes = measure(file, segment);
  if (bytes === null) return { bytes, hasLostSegment: false };
  while (bytes === SEGMENT_BYTES) bytes = bytesOf(file, ++segment) ?? 0;
  // A truncation leaves empty segments behind.
  const hasLostSegment = (measure(file, segment + 1) ?? 0) > 0;
  return { bytes: segment * SEGMENT_BYTES + bytes, hasLostSegment };
}

/** By folder: the names of its maps and further segments, and when they were read. */
const listings = new Map<string, { readonly names: Set<string>; readonly at: number }>();
const LISTING_MS = 30_000;
const OPTIONAL = /\.|_(vm|fsm)$/;

/**
 * Most maps and further segments of small tables do not exist, and looking for each takes longer than reading the tables.
 * So they are looked up in a recent listing. One that is newer is left for the next scan.
 */
export function bytesIfListed(file: string, segment: number): number | null {
  const path = pathOf(file, segment);
  const cut = path.lastIndexOf('/');
  const [folder, name] = [path.slice(0, cut), path.slice(cut + 1)];
  if (!OPTIONAL.test(name)) return bytesOf(file, segment);
  let listing = listings.get(folder);
  if (listing === undefined || performance.now() - listing.at > LISTING_MS) {
    const all = existsSync(folder) ? readdirSync(folder) : [];
    listing = { names: new Set(all.filter((one) => OPTIONAL.test(one))), at: performance.now() };
    listings.set(folder, listing);
  }
  return listing.names.has(name) ? bytesOf(file, segment) : null;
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

  [Symbol.dispose](): void {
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
