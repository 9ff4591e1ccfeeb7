/**
 * Whether a member sorts text as the indexes expect.
 *
 * The catalogs record the version with which the indexes were built. A primary that provides another version writes
 * and rebuilds index entries in its own order, so its version takes precedence. A standby that sorts like the primary
 * then gives the primary's answers, and one that still matches the catalogs does not.
 */
import type { MemberRecord } from './cluster.ts';

/** Versions by name: `libc`, `ICU` for that library as a whole, and `ICU` with a locale, such as `ICU de-DE`. */
export type CollationVersions = Readonly<Record<string, string>>;

export interface CollationUse {
  /** A name of {@link CollationVersions}. */
  readonly name: string;
  /** Null: the catalogs have no version, as for a database before PostgreSQL 15. */
  readonly recorded: string | null;
}

/** What one server has found in its catalogs and its libraries. */
export interface Collations {
  readonly used: readonly CollationUse[];
  readonly provided: CollationVersions;
}

/**
 * Added to a recorded version, which no library then provides. `unfinished` follows the former version, and means that
 * any index of the collation may be wrong. `pending` follows the new version, and means that all valid indexes suit it.
 */
export const VERSION_MARKS = { unfinished: ' (reindex unfinished)', pending: ' (reindex pending)' };

/** An item of `tenure.missing`. */
export const PRIMARY_COLLATIONS = "the primary's collation versions";

/** Whether the member has published that it sorts text differently. */
export function sortsDifferently(member: Pick<MemberRecord, 'tenure'> | null | undefined): boolean {
  return member?.tenure?.missing?.includes(PRIMARY_COLLATIONS) === true;
}

/**
 * The version that a copy of the data needs for a collation. Undefined: neither the primary nor the catalogs tell.
 * @param primary what the primary has published; empty if that is unknown
 */
export function neededVersion(
  { name, recorded }: CollationUse,
  provided: CollationVersions,
  primary: CollationVersions,
): string | undefined {
  if (primary[name] !== undefined) return primary[name];
  // The primary may not have noticed yet that this locale is in use.
  const hasSameIcu = primary.ICU !== undefined && primary.ICU === provided.ICU;
  if (name.startsWith('ICU') && hasSameIcu) return provided[name];
  return recorded ?? undefined;
}

export function differsFrom({ used, provided }: Collations, primary: CollationVersions): boolean {
  return used.some((use) => {
    const needed = neededVersion(use, provided, primary);
    return needed !== undefined && needed !== provided[use.name];
  });
}
