/**
 * Remembers who was elected for the local timeline, to detect that its number was reused after an etcd reset
 * (rule S6; simulator, n11-0-13852).
 */
import type { ClusterView, TimelineClaims } from '../model/cluster.ts';
import type { TimelineOwner } from '../model/dcs-records.ts';
import type { Known } from '../model/known.ts';
import type { Memory } from '../model/memory.ts';
import type { JobState } from '../model/model.ts';
import type { ControlState, PostgresFacts } from '../model/server.ts';
import type { Situation } from '../situation.ts';

/** Work that leaves data of the present leader's. */
const REMADE: readonly string[] = ['bootstrap', 'clone', 'reinitialize', 'rewind'];

/** What pg_control says of the data of a primary, also of those that were copied from one and not used yet. */
const AS_PRIMARY: readonly ControlState[] = ['in production', 'shut down'];

/** The data were last a primary's, or are an unused copy of one. */
export function isPrimaryData({ control }: Pick<PostgresFacts, 'control'>): boolean {
  return control.known && AS_PRIMARY.includes(control.value.state);
}

interface OwnerLook {
  readonly name: string;
  readonly cluster: Known<Pick<ClusterView, 'timelines'>>;
  readonly postgres: Pick<PostgresFacts, 'sql' | 'dataDirectory' | 'control' | 'postmaster'>;
  /** A job that has ended since the last look. */
  readonly ended: JobState | null;
}

/**
 * The newest claim that this member has seen: a store that was restored or emptied may have forgotten it. One that was
 * given back is free again, or each promotion that pre_promote refuses would use a number up.
 * @param claimed newest timeline that this very store had at the last look; 0: it was another one
 */
export function rememberClaim(
  earlier: TimelineOwner | null,
  cycle: OwnerLook,
  claimed = 0,
): TimelineOwner | null {
  const { cluster } = cycle;
  const known = isRemade(cycle) ? null : earlier;
  if (!cluster.known) return known;
  const [timeline, leader] = cluster.value.timelines?.claims.at(-1) ?? [];
  const givenBack = known?.timeline === claimed && (timeline ?? 0) < claimed;
  const before = givenBack ? null : known;
  if (timeline === undefined || leader === undefined || timeline < (before?.timeline ?? 0))
    return before;
  return before?.timeline === timeline && before.leader === leader ? before : { timeline, leader };
}

export function isRemade({ ended, postgres }: Pick<OwnerLook, 'ended' | 'postgres'>): boolean {
  const remade = ended?.outcome?.ok === true && REMADE.includes(ended.kind);
  return remade || ['absent', 'empty'].includes(postgres.dataDirectory.kind);
}

/** A standby of another leader leaves no such data: an operator has put them there, as after a `pg_basebackup` by hand. */
function isCopied(
  { leader }: TimelineOwner,
  { name, postgres }: Pick<OwnerLook, 'name' | 'postgres'>,
): boolean {
  return leader !== name && postgres.postmaster.kind === 'none' && isPrimaryData(postgres);
}

/**
 * As it was when the standby came to that timeline: what the store says later may be of another one.
 * @param claim the last that was known before this look: an outage may have begun right after the election
 */
export function rememberOwner(
  before: TimelineOwner | null,
  claim: TimelineOwner | null,
  cycle: OwnerLook,
): TimelineOwner | null {
  const { cluster } = cycle;
  const { sql } = cycle.postgres;
  if (isRemade(cycle) || (before !== null && isCopied(before, cycle))) return null;
  if (!sql.known || sql.value.timeline === null) return before;
  const { timeline } = sql.value;
  if (before?.timeline === timeline) return before;
  const leader = cluster.known ? ownerOf(timeline, cluster.value.timelines) : null;
  if (leader !== null) return { timeline, leader };
  if (claim?.timeline === timeline) return claim;
  return cluster.known ? null : before;
}

/** Timelines that somebody was elected for, as far as this node knows by itself. */
export function knownElections({
  promotedHere,
  owner,
  claim,
}: Pick<Memory, 'promotedHere' | 'owner' | 'claim'>): readonly number[] {
  return [...promotedHere, owner?.timeline ?? 0, claim?.timeline ?? 0];
}

/** Null: nobody has claimed it here, as with a Patroni. */
export function ownerOf(timeline: number, claims: TimelineClaims | null): string | null {
  return claims?.claims.findLast(([claimed]) => claimed === timeline)?.[1] ?? null;
}

/** Who has taken the number of that timeline since; null: nobody. */
export function takenBy(
  { timeline, leader }: TimelineOwner,
  claims: TimelineClaims | null,
): string | null {
  const holder = ownerOf(timeline, claims);
  return holder === leader ? null : holder;
}

export function isTakenTwice({
  observation,
  cluster,
}: Pick<Situation, 'observation' | 'cluster'>): boolean {
  const { owner } = observation.memory;
  return owner !== null && takenBy(owner, cluster.timelines) !== null;
}
