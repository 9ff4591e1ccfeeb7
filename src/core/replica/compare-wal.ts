/** Gathers the facts by which `rejoin` compares the local WAL with the leader's, and remembers divergence (rule S6). */

import type { Parted } from '../model/dcs-records.ts';
import { type Position, sharedUntil } from '../model/history.ts';
import type { Known, Member, Observation, UpstreamFacts } from '../model/model.ts';
import { memberNamed, type Situation } from '../situation.ts';
import { promotedByHand } from '../timeline/manual-promotion.ts';
import { isPrimaryData } from '../timeline/timeline-owner.ts';
import { isOurs } from './identity.ts';
import { hiddenDivergence, type LocalHistory, type Rejoin, rejoin } from './rewind-or-clone.ts';

type Looked = Omit<Observation, 'lease' | 'job' | 'request'>;

/** @param position where the WAL here ends; of a running standby, what it has received */
export function compare(
  { observation, cluster }: Pick<Situation, 'observation' | 'cluster'>,
  leader: Member,
  position: Known<Position>,
): Rejoin {
  const upstream = {
    name: leader.name,
    checkpointDone: checkpointKnown(leader, observation.upstream),
    facts: observation.upstream,
  };
  const local = localHistory(observation, position);
  return rejoin(observation.name, local, upstream, cluster.timelines, observation.settings);
}

/**
 * That the data part from the leader's under one timeline number is remembered, for the next life too: the WAL by which
 * they were compared will be gone one day, and that leader may fall. Started to take part in the race, such data could
 * win it by their position, or be damaged by the WAL of who does.
 */
export function rememberParted(observation: Looked): Parted | null {
  const { upstream, cluster, name, memory } = observation;
  const { walEnd, control } = observation.postgres;
  // A stray timeline whose number a leader has taken since is kept from every race, as any other that parts.
  const firm = memory.parted?.stray === true ? null : memory.parted;
  if (!upstream.known || upstream.value.inRecovery || !walEnd.known || !cluster.known)
    return firm ?? secondPrimary(observation) ?? memory.parted ?? promotedByHand(observation);
  // A leader that was upgraded in pause, say, has another cluster's data: should that be taken back, ours are whole.
  if (!control.known || control.value.systemIdentifier !== upstream.value.systemIdentifier)
    return memory.parted;
  const { timelines } = cluster.value;
  const found = hiddenDivergence(
    name,
    localHistory(observation, walEnd),
    upstream.value,
    timelines,
  );
  const { timeline } = walEnd.value;
  if (found !== null) return firm ?? { timeline, why: found.why };
  // Numbers tell them from this leader's; the next one may take the same number.
  const astray = memory.parted?.stray === true && memory.parted.timeline === timeline;
  return astray && sharedUntil(timeline, upstream.value) === null ? memory.parted : null;
}

/**
 * Two primaries on one timeline have parted, whether or not the leader lives to be asked for its WAL (simulator, br1-75).
 * Not where this one may be the rightful one: it was elected for that timeline, the leader key is its own under a former
 * name, or a backup of the store has brought that key back.
 */
function secondPrimary({ name, cluster, postgres, memory }: Looked): Parted | null {
  if (!cluster.known || !postgres.sql.known) return null;
  const { inRecovery, timeline } = postgres.sql.value;
  const { leader } = cluster.value;
  if (inRecovery || timeline === null || leader === null || leader.name === name) return null;
  const record = memberNamed(cluster.value, leader.name);
  const [claimed = 0, winner] = cluster.value.timelines?.claims.at(-1) ?? [];
  // The record of a successor may still have the timeline before its promotion; a Patroni claims none.
  if (claimed > timeline || record?.tenure === null) return null;
  const serves = record?.role === 'primary' && record.timeline === timeline;
  // It may have stopped since (simulator, of9-220).
  const elected = claimed === timeline && winner === leader.name;
  if (!serves && !elected) return null;
  const rightful =
    memory.promotedHere.includes(timeline) ||
    memory.formerLeaseIds.some((id) => id === leader.leaseId) ||
    memory.store.leaderKey === leader.modRevision;
  // A first life knows none of that, as after a Patroni of another name.
  if (rightful || memory.formerLeaseIds.length === 0 || !isOurs(postgres, cluster.value))
    return null;
  return {
    timeline,
    why: `this server accepted writes on timeline ${timeline} while ${leader.name} was the primary of that timeline`,
  };
}

export function localHistory(observation: Looked, position: Known<Position>): LocalHistory {
  const { postgres, memory, upstream } = observation;
  return {
    position,
    control: postgres.control,
    interrupted: postgres.interrupted,
    failures: memory.failures.length,
    rewindFailed: rewindFailed(memory),
    walGone: isStranded(observation) && upstream.known && lacksWal(upstream.value),
    promotedHere: memory.promotedHere,
    promotedAs: memory.promotedAs,
    owner: memory.owner,
    history: observation.ownHistory ?? null,
    parted: memory.parted,
    unasked: isPrimaryData(postgres) && !hasHandedOver(observation),
  };
}

/** Clients of the next leader wait for nobody else, where it has one standby. */
function hasHandedOver({ cluster, name }: Looked): boolean {
  return cluster.known && cluster.value.handover?.leader === name;
}

/** So many rewinds in a row that found nobody, over a quarter of a minute, are not by chance. */
const REWINDS_BEGUN = 5;

/** One that never ran, as the leader was just restarted, says nothing about the next. */
function rewindFailed({ failures }: Observation['memory']): boolean {
  const rewinds = failures.filter(({ kind }) => kind === 'rewind');
  return rewinds.length >= REWINDS_BEGUN || rewinds.some(({ notBegun }) => !notBegun);
}

/** A record from before the leader's promotion says nothing about the checkpoint after it (S4, field D47). */
function checkpointKnown(leader: Member, upstream: Known<UpstreamFacts>): boolean {
  if (!leader.checkpointAfterPromote || !upstream.known) return false;
  return leader.role === 'primary' && leader.timeline === upstream.value.timeline;
}

/** Unknown is not gone (S4). */
export function lacksWal(upstream: UpstreamFacts): boolean {
  return upstream.hasWal === false;
}

/**
 * So long a standby stands still before the WAL that its leader lacks counts as gone, ms: an archive may be slow, and a
 * copy takes longer.
 */
export const STRANDED_MS = 5 * 60_000;

export function isStranded({ now, memory }: Pick<Observation, 'now' | 'memory'>): boolean {
  return memory.stranded !== null && now - memory.stranded.since >= STRANDED_MS;
}
