/** Places at which a member's data are wrong, although its server may run and answer. */

export const DAMAGE_KINDS = [
  /** The page's checksum or header is wrong, or the disk cannot read it. */
  'invalid-page',
  /** The relation has lost its end, or a segment in its middle. */
  'short-file',
  'missing-file',
  /** The pages are valid, but differ from those of the other members, as after a lost write. */
  'differs',
] as const;
export type DamageKind = (typeof DAMAGE_KINDS)[number];

/** A relation's fork, or one block of it. All members have the same files, so a place means the same on each. */
export interface Place {
  /** Relative to the data directory, and without the number of a segment: `base/5/16384` or `base/5/16384_vm`. */
  readonly file: string;
  /** Counted from the start of the fork. Null: the whole fork. */
  readonly block: number | null;
}

export interface DamagedPlace extends Place {
  readonly kind: DamageKind;
  /** The table or index, as in `public.orders in database shop`. Null: the catalogs could not tell. */
  readonly relation: string | null;
}
