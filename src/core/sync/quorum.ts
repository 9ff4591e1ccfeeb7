/**
 * The set arithmetic of synchronous replication (rule S5; field D40).
 *
 * The guarantee is the content of `/sync`: among the voters and the leader, any `quorum` + 1 members include one that
 * has every acknowledged commit. The requirement is synchronous_standby_names: a commit is acknowledged once `count` of
 * `names` have flushed it. Priority mode has quorum 0 and requires all names, so each voter has every commit.
 *
 * Invariant: the requirement upholds the guarantee at every moment. The two cannot change atomically, so `nextStep`
 * changes one at a time: it tightens the requirement, waits for new voters to catch up, writes the guarantee, and then
 * relaxes the requirement. It skips the steps that a change does not need.
 *
 * Names are compared case-insensitively, as in PostgreSQL and Patroni. A member's name equals its application_name
 * under this comparison (model/names.ts).
 */

import { applicationName, nameKey, PLACEHOLDER, syncNameProblem } from '../model/names.ts';

/** The guarantee that `/sync` stores with the leader's name. */
export interface SyncGuarantee {
  readonly voters: readonly string[];
  readonly quorum: number;
}

/** The standbys that PostgreSQL waits for before it acknowledges a commit. With count 0 it waits for none. */
export interface Requirement {
  readonly count: number;
  readonly names: readonly string[];
}

export const NO_GUARANTEE: SyncGuarantee = { voters: [], quorum: 0 };
export const NO_REQUIREMENT: Requirement = { count: 0, names: [] };

export { PLACEHOLDER };
/** Blocks all commits, because no standby has the placeholder name. */
export const BLOCK_COMMITS: Requirement = { count: 1, names: [PLACEHOLDER] };

export function includesName(names: Iterable<string>, name: string): boolean {
  for (const one of names) if (nameKey(one) === nameKey(name)) return true;
  return false;
}

export function sameNames(some: readonly string[], others: readonly string[]): boolean {
  return some.length === others.length && some.every((name) => includesName(others, name));
}

export function without(names: readonly string[], others: Iterable<string>): readonly string[] {
  const left = [...others];
  return names.filter((name) => !includesName(left, name));
}

/** Returns the names sorted and without duplicates. */
export function union(...lists: readonly (readonly string[])[]): readonly string[] {
  const found = new Map(lists.flat().map((name) => [nameKey(name), name]));
  return [...found.values()].sort();
}

/** How many voters may lack a commit that is acknowledged under `required`. */
export function votersThatMayLack(voters: readonly string[], required: Requirement): number {
  const outside = without(required.names, voters).length;
  return voters.length - Math.max(0, Math.min(required.count, required.names.length) - outside);
}

/** Whether every commit acknowledged under `required` satisfies the guarantee `promised`. */
export function upholdsGuarantee(required: Requirement, promised: SyncGuarantee): boolean {
  return votersThatMayLack(promised.voters, required) <= promised.quorum;
}

/**
 * Whether `/sync` may change from `current` to `next`.
 * @param required the requirement that every server process applies; null if unknown
 * @param holders the standbys that have flushed all commits acknowledged before `required` took effect
 */
export function mayGuarantee(
  next: SyncGuarantee,
  current: SyncGuarantee,
  required: Requirement | null,
  holders: readonly string[],
): boolean {
  // A weaker guarantee is always safe: each set that it relies on contains a set that the old one relied on.
  const added = without(next.voters, current.voters).length;
  if (next.quorum - added >= current.quorum || next.voters.length === 0) return true;
  if (required === null || !upholdsGuarantee(required, next)) return false;
  return without(next.voters, holders).length <= next.quorum;
}

export function sameRequirement(some: Requirement | null, other: Requirement): boolean {
  return some !== null && some.count === other.count && sameNames(some.names, other.names);
}

export function sameGuarantee(some: SyncGuarantee, other: SyncGuarantee): boolean {
  return some.quorum === other.quorum && sameNames(some.voters, other.voters);
}

export interface GuaranteeState {
  readonly promised: SyncGuarantee;
  /** The server's current setting; null if it names no fixed set (see `parseRequirement`). */
  readonly required: Requirement | null;
  /** Whether `required` is known to be in force for every process of the server. */
  readonly inForce: boolean;
  readonly holders: readonly string[];
}

export type GuaranteeStep =
  | { readonly do: 'nothing' }
  | { readonly do: 'promise'; readonly next: SyncGuarantee }
  | { readonly do: 'require'; readonly next: Requirement }
  | { readonly do: 'wait'; readonly for: readonly string[] };

/**
 * Returns the next step towards `wanted` that preserves the invariant. `wanted.required` must uphold `wanted.promised`.
 */
export function nextStep(
  state: GuaranteeState,
  wanted: { readonly promised: SyncGuarantee; readonly required: Requirement },
): GuaranteeStep {
  const { promised, required, inForce, holders } = state;
  const agreed = sameGuarantee(promised, wanted.promised);
  if (!agreed) {
    const known = inForce ? required : null;
    if (mayGuarantee(wanted.promised, promised, known, holders))
      return { do: 'promise', next: wanted.promised };
  }
  const next = upholdsGuarantee(wanted.required, promised)
    ? wanted.required
    : between(promised, wanted.promised);
  // An equal setting is applied again if the new guarantee depends on it and it is not known to be in force.
  if (!sameRequirement(required, next) || (!agreed && !inForce))
    return { do: 'require', next: { ...next, names: union(next.names) } };
  return agreed ? { do: 'nothing' } : { do: 'wait', for: without(wanted.promised.voters, holders) };
}

/** The intermediate requirement, which upholds both the current and the wanted guarantee. */
function between(promised: SyncGuarantee, wanted: SyncGuarantee): Requirement {
  const names = union(promised.voters, wanted.voters);
  return { count: names.length - Math.min(promised.quorum, wanted.quorum), names };
}

/**
 * The weakest requirement that upholds the guarantee. It needs at least one standby: after an etcd restore the quorum
 * may equal the number of voters, and the leader would then acknowledge commits alone.
 */
export function requirementOf({ voters, quorum }: SyncGuarantee): Requirement {
  if (voters.length === 0) return NO_REQUIREMENT;
  return { count: Math.max(1, voters.length - quorum), names: union(voters) };
}

/** Formats a value of synchronous_standby_names: `"a"`, `2 ("a","b")` or `ANY 1 ("a","b")`. */
export function formatRequirement({ count, names }: Requirement, quorumMode: boolean): string {
  if (count <= 0 || names.length === 0) return '';
  const list = union(names.map(applicationName)).map((name) => `"${name.replaceAll('"', '""')}"`);
  // A priority list with a lower count names no fixed set, so ANY is used in priority mode too.
  if (quorumMode || count < names.length) return `ANY ${count} (${list.join(',')})`;
  return list.length === 1 ? String(list[0]) : `${count} (${list.join(',')})`;
}

/**
 * What a value of synchronous_standby_names makes PostgreSQL wait for; null when it is a form that
 * names no fixed set: `*`, or fewer than all of a list by priority.
 */
export function parseRequirement(text: string): Requirement | null {
  const trimmed = text.trim();
  if (trimmed === '') return NO_REQUIREMENT;
  const counted = /^(?:(FIRST|ANY)\s+)?(\d+)\s*\((.*)\)$/is.exec(trimmed);
  const names = parseNames(counted?.[3] ?? trimmed);
  if (names === null) return null;
  const count = counted === null ? 1 : Number(counted[2]);
  const any = counted?.[1]?.toUpperCase() === 'ANY';
  if (count < 1 || count > names.length || (!any && count < names.length)) return null;
  return { count, names: union(names) };
}

function parseNames(text: string): readonly string[] | null {
  const names: string[] = [];
  const word = /\s*(?:"((?:[^"]|"")+)"|([^\s,"()*]+))\s*(,|$)/y;
  for (;;) {
    const match = word.exec(text);
    if (match === null) return null;
    const name = match[1]?.replaceAll('""', '"') ?? (match[2] as string);
    if (includesName(names, name)) return null;
    names.push(name);
    if (match[3] === '') return names;
  }
}

/**
 * The guarantee that the new leader `name` writes before its promotion (field D40). It swaps places with the old
 * leader, so the set of members is unchanged. A leader from outside that set joins it if it has every acknowledged
 * commit, so that the others can still be elected if its promotion fails. Otherwise it inherits no guarantee.
 */
export function inheritedGuarantee(
  promised: SyncGuarantee & { readonly leader: string | null },
  name: string,
  hasAllCommits = false,
): SyncGuarantee {
  const { leader, voters, quorum } = promised;
  if (leader !== null && nameKey(leader) === nameKey(name)) return { voters, quorum };
  if (leader === null || !(hasAllCommits || includesName(voters, name))) return NO_GUARANTEE;
  // The guarantee also holds for every subset, so a former leader with an unusable name can be left out.
  if (syncNameProblem(leader) !== null) return { voters: without(voters, [name]), quorum };
  return { voters: union(without(voters, [name]), [leader]), quorum };
}
