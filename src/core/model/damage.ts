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

/** Every member reads the member keys in each cycle. */
export const PUBLISHED_PLACES = 10;

/** `tenure.damage` in the member key. It has no names of tables, because the key may be read without a login. */
export interface Damage {
  /** It changes when a further place is found, which the other members must then check too. */
  readonly id: string;
  readonly places: readonly Place[];
  /** Of the damaged copy. A member with another incarnation has been cloned since, and its new copy is being scanned. */
  readonly incarnation: string | null;
  /** A clone would delete nothing, so the member may begin one unasked. */
  readonly repairsItself?: true;
}

export const SOUNDNESS = [
  /** The places of that damage are sound on this member. */
  'places',
  /** This member has also passed a whole scan, which began after it had learned of that damage. */
  'scan',
] as const;
export type Soundness = (typeof SOUNDNESS)[number];

/** What a member publishes about its data. */
export interface DamageReport {
  readonly damage?: Damage;
  /** By the id of another member's damage. An id is absent until the check has passed. */
  readonly sound?: Readonly<Record<string, Soundness>>;
  /** A file has become shorter while the daemon was down, and may have lost rows. The client gate stays closed meanwhile. */
  readonly shortFiles?: true;
}

type Reporter = { readonly tenure: DamageReport | null } | null | undefined;

export function isDamaged(member: Reporter): boolean {
  return member?.tenure?.damage !== undefined;
}

/** How far the member has shown that it does not share `damage`. Null: not at all. */
export function soundnessOf(member: Reporter, damage: Damage): Soundness | null {
  return isDamaged(member) ? null : (member?.tenure?.sound?.[damage.id] ?? null);
}

export const HAS_DAMAGED_DATA = 'has damaged data';

/** What a damaged member publishes in addition to its own tags. */
export const DAMAGED_TAGS = { damaged: true, noloadbalance: true, nobackup: true } as const;
