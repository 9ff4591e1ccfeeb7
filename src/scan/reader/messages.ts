/** What the daemon and the reader, its child process, exchange. */
import type { Pace, Page, PageView, Range } from '../../protocol/scan.ts';

export const PAGE_BYTES = 8192;
export const SEGMENT_BLOCKS = 131_072;

/** The digests below {@link FIRST_DIGEST} have these meanings. */
export const NEW_OR_ABSENT = 0;
/** The page holds nothing, so another member may lack it. */
export const EMPTY = 1;
export const BUSY = 2;
export const INVALID = 3;
export const FIRST_DIGEST = 4;

export interface Size {
  /** As PostgreSQL counts them: up to the end of the first segment that is not full. Null: there is no such file. */
  readonly bytes: number | null;
  /** A later segment holds pages, which PostgreSQL no longer sees. */
  readonly hasLostSegment: boolean;
}

/** Blocks from `from` up to `to`, which is not included. */
export interface Run {
  readonly from: number;
  readonly to: number;
}

/** An index or a visibility map points into its `table`, and an index also into its `own` file. */
export type Target = 'table' | 'own';

export interface Reading {
  readonly hasChecksums: boolean;
  /** A page with a later LSN is busy, and its pointers are ignored. */
  readonly horizon: number;
  readonly pace: Pace;
}

export interface Digests {
  /** One for each block of the ranges. */
  readonly digests: Uint32Array;
  /** The length in blocks of each range's fork. */
  readonly lengths: readonly number[];
  /** For each range, the highest block that it points to, or -1. */
  readonly highest: Readonly<Record<Target, readonly number[]>>;
  /** The busy page with the latest LSN, among those that the members share. */
  readonly latest: (Page & { readonly lsn: number }) | null;
}

/** The page `at` points to `block`. */
export interface Pointer {
  readonly at: number;
  readonly seen: PageView;
  readonly target: Target;
  readonly block: number;
}

/** Files are relative to the data directory. */
export interface ReaderCalls {
  sizes(request: { readonly files: readonly string[] }): Promise<Size[]>;
  /** Reads the first 256 kB of a file. */
  bytes(request: { readonly file: string }): Promise<Uint8Array>;
  digests(request: Reading & { readonly ranges: readonly Range[] }): Promise<Digests>;
  /** Returns some pointers into the gaps, each from another page. */
  pointers(
    request: Reading & {
      readonly range: Range;
      readonly gaps: Readonly<Record<Target, readonly Run[]>>;
    },
  ): Promise<Pointer[]>;
  views(request: {
    readonly hasChecksums: boolean;
    readonly pages: readonly Page[];
  }): Promise<PageView[]>;
}

export interface Question {
  readonly id: number;
  readonly call: keyof ReaderCalls;
  readonly request: unknown;
}

export type Reply =
  | { readonly id: number; readonly value: unknown }
  | { readonly id: number; readonly error: string };
