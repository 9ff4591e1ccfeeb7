/** Derives a member's slot name and application_name. */

/** The primary site keeps this slot for the standby site. */
export const SITE_SLOT = 'tenure_site';

/** PostgreSQL allows at most 63 characters from [a-z0-9_]. The mapping is the same as Patroni's. */
export function slotName(member: string): string {
  if (/^[a-z0-9_]{1,63}$/.test(member)) return member;
  return Array.from(member.toLowerCase(), (character) => {
    if (/[a-z0-9_]/.test(character)) return character;
    if (character === '-' || character === '.') return '_';
    return `u${String(character.codePointAt(0) ?? 0).padStart(4, '0')}`;
  })
    .join('')
    .slice(0, 63);
}

/**
 * A standby's `application_name` is its member name, as in Patroni, if PostgreSQL keeps that unchanged. PostgreSQL
 * truncates names at 63 bytes and replaces non-ASCII bytes with `?` (from version 16, with escapes such as `\xc3`), so
 * `synchronous_standby_names` would match no member, or two. Such members use their slot name and a checksum.
 */
export function applicationName(member: string): string {
  if (/^[\x20-\x7e]{1,63}$/.test(member)) return member;
  return `${slotName(member).slice(0, 54)}_${checksum(member.toLowerCase())}`;
}

/** Equal for a member's name in any case, and for its application name. */
export function nameKey(name: string): string {
  return applicationName(name).toLowerCase();
}

/** In synchronous_standby_names, it makes commits wait while no standby is available. */
export const PLACEHOLDER = '__patroni_strict_sync_replica_placeholder__';

/** Why a member of this name cannot be a synchronous standby; null if it can. */
export function syncNameProblem(name: string): string | null {
  if (name.includes(',')) return 'a comma separates the names in /sync';
  if (name !== name.trim()) return 'spaces around a name are lost in /sync';
  if (name === '*') return '* matches every standby in synchronous_standby_names';
  return nameKey(name) === PLACEHOLDER ? 'the name is reserved for synchronous_mode_strict' : null;
}

/** FNV-1a, 8 hexadecimal digits. */
function checksum(text: string): string {
  let hash = 0x811c9dc5;
  for (const character of text)
    hash = Math.imul(hash ^ (character.codePointAt(0) ?? 0), 0x01000193);
  return (hash >>> 0).toString(16).padStart(8, '0');
}

export function namesOf(some: readonly { readonly name: string }[]): readonly string[] {
  return some.map(({ name }) => name);
}
