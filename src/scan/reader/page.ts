/**
 * Understands one page: whether it is valid, what it holds, and where it points. The layouts are those of `bufpage.h`,
 * `htup_details.h` and `nbtree.h` on a little-endian machine, and are the same from PostgreSQL 13 to 18.
 *
 * A digest covers only what WAL replay reproduces. Hint bits, command ids, free space and the LSN itself differ between
 * sound members, so they are left out, as they are by PostgreSQL's `wal_consistency_checking`.
 */
import type { PageFormat } from '../../protocol/scan.ts';
import { checksumOf, mix } from './checksum.ts';
import {
  EMPTY,
  FIRST_DIGEST,
  INVALID,
  NEW_OR_ABSENT,
  PAGE_BYTES,
  type Target,
} from './messages.ts';

const HEADER_BYTES = 24;
const VALID_FLAGS = 0x7;
/** pd_pagesize_version. */
const SIZE_AND_VERSION = PAGE_BYTES | 4;

const LP_UNUSED = 0;
const LP_NORMAL = 1;

const TUPLE_HEADER_BYTES = 24;
const HEAP_XMIN_FROZEN = 0x0300;

const BTREE_SPECIAL = PAGE_BYTES - 16;
const BTP_LEAF = 1;
const BTP_DELETED = 4;
const BTP_META = 8;
const BTP_HALF_DEAD = 16;
/** The offset of btm_root in the metapage. */
const BTREE_ROOT = HEADER_BYTES + 8;
/** INDEX_ALT_TID_MASK in t_info, and BT_IS_POSTING in the offset number. */
const POSTING = 0x2000;
const POSTING_COUNT = 0x0fff;
const TID_BYTES = 6;

/** A visibility map has two bits for each block of its table. */
const MAPPED_BLOCKS = (PAGE_BYTES - HEADER_BYTES) * 4;

export interface Visitor {
  pointer(target: Target, block: number): void;
  tuple(digest: number): void;
}

/** A buffer of pages, of which one is selected. */
export class Pages {
  readonly #words: Int32Array;
  readonly #halves: Uint16Array;
  /** The selected page's offset in bytes. */
  #start = 0;
  #block = 0;

  constructor({ buffer, byteOffset, byteLength }: Uint8Array) {
    this.#words = new Int32Array(buffer, byteOffset, byteLength / 4);
    this.#halves = new Uint16Array(buffer, byteOffset, byteLength / 2);
  }

  /** @param block the page's number in its fork */
  select(index: number, block: number): void {
    this.#start = index * PAGE_BYTES;
    this.#block = block;
  }

  get lsn(): number {
    return (this.#word(0) >>> 0) * 2 ** 32 + (this.#word(4) >>> 0);
  }

  /** Of all bytes. */
  get rawDigest(): number {
    return asDigest(this.#hash(0, 0, PAGE_BYTES));
  }

  /** Returns the digest of the content, or NEW_OR_ABSENT, EMPTY or INVALID. */
  examine(format: PageFormat, hasChecksums: boolean, visitor: Visitor): number {
    const [lower, upper, special] = [this.#half(12), this.#half(14), this.#half(16)];
    if (upper === 0) return this.#isZero() ? NEW_OR_ABSENT : INVALID;
    const isSane = lower <= upper && upper <= special && special <= PAGE_BYTES && special % 8 === 0;
    if (!isSane || (this.#half(10) & ~VALID_FLAGS) !== 0) return INVALID;
    if (hasChecksums && checksumOf(this.#words, this.#start / 4, this.#block) !== this.#half(8))
      return INVALID;
    if (format === 'local') return EMPTY;
    if (format === 'visibility-map') return this.#visibilityMap(visitor);
    // A page without an LSN was initialized without WAL, so a standby has zeros there.
    if (format === 'other') return this.lsn === 0 ? EMPTY : asDigest(mix(1, this.#word(12)));
    if (this.#half(18) !== SIZE_AND_VERSION || lower < HEADER_BYTES) return INVALID;
    if (format === 'heap') return special === PAGE_BYTES ? this.#heap(visitor) : INVALID;
    return special === BTREE_SPECIAL ? this.#btree(visitor) : INVALID;
  }

  #heap(visitor: Visitor): number {
    const lower = this.#half(12);
    const upper = this.#half(14);
    let digest = 0;
    for (let at = HEADER_BYTES; at < lower; at += 4) {
      const item = this.#word(at);
      const flags = (item >>> 15) & 3;
      if (flags === LP_UNUSED) continue;
      const offset = item & 0x7fff;
      if (flags !== LP_NORMAL) {
        digest = mix(digest, mix(at, (flags << 15) | offset));
        continue;
      }
      const end = offset + (item >>> 17);
      if (offset < upper || offset % 8 !== 0 || end > PAGE_BYTES) return INVALID;
      if (end < offset + TUPLE_HEADER_BYTES) return INVALID;
      // The words are xmin, xmax, and at 20 t_infomask, t_hoff and the start of the null bitmap.
      const masks = this.#word(offset + 20);
      const identity = mix(mix(at, this.#word(offset)), masks >>> 16);
      const tuple = this.#hash(identity, offset + TUPLE_HEADER_BYTES, end);
      visitor.tuple(tuple >>> 0);
      const frozen = (masks & HEAP_XMIN_FROZEN) === HEAP_XMIN_FROZEN ? 1 : 0;
      digest = mix(digest, mix(tuple, this.#word(offset + 4)) + frozen);
    }
    return digest === 0 ? EMPTY : asDigest(digest);
  }

  #btree(visitor: Visitor): number {
    const flags = this.#half(BTREE_SPECIAL + 12);
    if (flags & BTP_META) {
      visitor.pointer('own', this.#word(BTREE_ROOT) >>> 0);
      return asDigest(mix(BTP_META, this.#word(BTREE_ROOT)));
    }
    if (flags & (BTP_DELETED | BTP_HALF_DEAD)) return FIRST_DIGEST;
    const [previous, next] = [this.#word(BTREE_SPECIAL), this.#word(BTREE_SPECIAL + 4)];
    visitor.pointer('own', previous >>> 0);
    visitor.pointer('own', next >>> 0);
    const lower = this.#half(12);
    const upper = this.#half(14);
    let digest = mix(mix(1, previous), next);
    for (let at = HEADER_BYTES; at < lower; at += 4) {
      const item = this.#word(at);
      const offset = item & 0x7fff;
      const end = offset + (item >>> 17);
      if (offset < upper || offset % 8 !== 0 || end > BTREE_SPECIAL || end < offset + 8)
        return INVALID;
      const tuple = this.#hash(1, offset, end);
      visitor.tuple(tuple >>> 0);
      digest = mix(digest, tuple);
      const isHighKey = at === HEADER_BYTES && next !== 0;
      if (isHighKey) continue;
      const target = flags & BTP_LEAF ? 'table' : 'own';
      if (target === 'own' || (this.#half(offset + 4) & this.#half(offset + 6) & POSTING) === 0)
        visitor.pointer(target, this.#blockAt(offset));
      else if (!this.#postingList(offset, end, visitor)) return INVALID;
    }
    return asDigest(digest);
  }

  /** Returns false if the list does not fit into its tuple. */
  #postingList(offset: number, end: number, visitor: Visitor): boolean {
    const first = offset + this.#blockAt(offset);
    const last = first + (this.#half(offset + 4) & POSTING_COUNT) * TID_BYTES;
    if (last > end) return false;
    for (let at = first; at < last; at += TID_BYTES) visitor.pointer('table', this.#blockAt(at));
    return true;
  }

  /** A block that is marked as all-visible exists, and has been initialized. */
  #visibilityMap(visitor: Visitor): number {
    for (let at = HEADER_BYTES; at < PAGE_BYTES; at += 4) {
      const first = this.#block * MAPPED_BLOCKS + (at - HEADER_BYTES) * 4;
      for (let bits = this.#word(at), index = 0; bits !== 0; bits >>>= 2, index++)
        if (bits & 1) visitor.pointer('table', first + index);
    }
    return this.rawDigest;
  }

  /** `from` is a multiple of four. */
  #hash(seed: number, from: number, to: number): number {
    const words = this.#words;
    const end = (this.#start + to) >>> 2;
    let at = (this.#start + from) >>> 2;
    let even = seed;
    let odd = to - from;
    for (; at + 1 < end; at += 2) {
      even = mix(even, words[at] as number);
      odd = mix(odd, words[at + 1] as number);
    }
    if (at < end) even = mix(even, words[at] as number);
    const restBits = (to & 3) * 8;
    if (restBits > 0) odd = mix(odd, (words[end] as number) & ((1 << restBits) - 1));
    return mix(mix(even, 0), odd);
  }

  #isZero(): boolean {
    for (let at = 0; at < PAGE_BYTES; at += 4) if (this.#word(at) !== 0) return false;
    return true;
  }

  #word(offset: number): number {
    return this.#words[(this.#start + offset) >>> 2] as number;
  }

  #half(offset: number): number {
    return this.#halves[(this.#start + offset) >>> 1] as number;
  }

  /** A BlockIdData has its upper half first. */
  #blockAt(offset: number): number {
    return this.#half(offset) * 65_536 + this.#half(offset + 2);
  }
}

function asDigest(hash: number): number {
  return Math.max(FIRST_DIGEST, hash >>> 0);
}
