/**
 * Remembers which member was elected for the local timeline, to detect reuse of its number after an etcd reset (rule
 * S6).
 */
import type { ClusterView, TimelineReservations } from '../model/cluster.ts';
import type { TimelineOwner } from '../model/dcs-records.ts';
import type { Known } from '../model/known.ts';
import type { Memory } from '../model/memory.ts';
import type { JobState } from '../model/model.ts';
import type { ControlState, PostgresFacts } from '../model/server.ts';
import type { Situation } from '../situation.ts';

/** Jobs after which the data directory matches the current leader's. */
const REMADE: readonly string[] = ['bootstrap', 'clone', 'reinitialize', 'rewind'];

/** The states in `pg_control` of a primary's data directory, or of an unused copy of one. */
const AS_PRIMARY: readonly ControlState[] = ['in production', 'shut down'];

/** The data were last a primary's, or are an unused copy of one. */
export function isPrimaryData({ control }: Pick<PostgresFacts, 'control'>): boolean {
  return control.known && AS_PRIMARY.includes(control.value.state);
}

interface OwnerObservation {
  readonly name: string;
  readonly cluster: Known<Pick<ClusterView, 'timelines'>>;
  readonly postgres: Pick<PostgresFacts, 'sql' | 'dataDirectory' | 'control' | 'postmaster'>;
  /** A job that has ended since the last cycle. */
  readonly ended: JobState | null;
}

/**
 * Remembers the newest timeline reservation, which a restored or emptied etcd may lose. A released reservation is
 * forgotten, or every promotion that `pre_promote` refuses would use up a number.
 * @param claimed the newest reservation in etcd in the last cycle; 0 if etcd was reset since
 */
export function rememberReservation(
  earlier: TimelineOwner | null,
  cycle: OwnerObservation,
  claimed = 0,
): TimelineOwner | null {
  const { cluster } = cycle;
  const known = isDataReplaced(cycle) ? null : earlier;
  if (!cluster.known) return known;
  const [timeline, leader] = cluster.value.timelines?.claims.at(-1) ?? [];
  const released = known?.timeline === claimed && (timeline ?? 0) < claimed;
  const before = released ? null : known;
  if (timeline === undefined || leader === undefined || timeline < (before?.timeline ?? 0))
    return before;
  return before?.timeline === timeline && before.leader === leader ? before : { timeline, leader };
}

export function isDataReplaced({
  ended,
  postgres,
}: Pick<OwnerObservation, 'ended' | 'postgres'>): boolean {
  const remade = ended?.outcome?.ok === true && REMADE.includes(ended.kind);
  return remade || ['absent', 'empty'].includes(postgres.dataDirectory.kind);
}

/** A standby never leaves a primary's data directory behind, so an operator copied it here, as with `pg_basebackup`. */
function isCopied(
  { leader }: TimelineOwner,
  { name, postgres }: Pick<OwnerObservation, 'name' | 'postgres'>,
): boolean {
  return leader !== name && postgres.postmaster.kind === 'none' && isPrimaryData(postgres);
}

/**
 * Records the owner when the server first reaches a timeline. Later, etcd may show another use of the same number.
 * @param claim the last reservation known before this cycle, in case an etcd outage began right after the election
 */
export function rememberOwner(
  before: TimelineOwner | null,
  claim: TimelineOwner | null,
  cycle: OwnerObservation,
): TimelineOwner | null {
  const { cluster } = cycle;
  const { sql } = cycle.postgres;
  if (isDataReplaced(cycle) || (before !== null && isCopied(before, cycle))) return null;
  if (!sql.known || sql.value.timeline === null) return before;
  const { timeline } = sql.value;
  if (before?.timeline === timeline) return before;
  const leader = cluster.known ? ownerOf(timeline, cluster.value.timelines) : null;
  if (leader !== null) return { timeline, leader };
  if (claim?.timeline === timeline) return claim;
  return cluster.known ? null : before;
}

/** The timelines that this member knows from its own records to have had an election. */
export function knownElections({
  promotedHere,
  owner,
  claim,
}: Pick<Memory, 'promotedHere' | 'owner' | 'claim'>): readonly number[] {
  return [...promotedHere, owner?.timeline ?? 0, claim?.timeline ?? 0];
}

/** The member that reserved the timeline; null if none did, as under a Patroni leader. */
export function ownerOf(timeline: number, claims: TimelineReservations | null): string | null {
  return claims?.claims.findLast(([claimed]) => claimed === timeline)?.[1] ?? null;
}

/** Another member that has since reserved the same timeline number; null if none has. */
export function takenBy(
  { timeline, leader }: TimelineOwner,
  claims: TimelineReservations | null,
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
