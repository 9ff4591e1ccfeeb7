/** Gathers the facts by which `rejoin` compares the local WAL with the leader's, and remembers divergence (rule S6). */

import type { TimelineDivergence } from '../model/dcs-records.ts';
import { type Position, sharedUntil } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Known, Member, Observation, UpstreamFacts } from '../model/model.ts';
import { memberNamed, type Situation } from '../situation.ts';
import { promotedByHand } from '../timeline/manual-promotion.ts';
import { isPrimaryData } from '../timeline/timeline-owner.ts';
import { isOurs } from './identity.ts';
import { hiddenDivergence, type LocalHistory, type Rejoin, rejoin } from './rewind-or-clone.ts';

type Observed = Omit<Observation, 'lease' | 'job' | 'request'>;

/** @param position the end of the local WAL; for a running standby, the received LSN */
export function compareWithLeader(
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
 * Remembers, across daemon restarts, that the local data diverged from the leader's under the same timeline number. The
 * WAL that showed it will be removed, and that leader may fail. Such data could otherwise win a leader race by its LSN,
 * or be corrupted by the winner's WAL.
 */
export function rememberDivergence(observation: Observed): TimelineDivergence | null {
  const { upstream, cluster, name, memory } = observation;
  const { walEnd, control } = observation.postgres;
  // The mark of a manual promotion (`stray`) is provisional. It becomes an ordinary divergence, which bars every race,
  // once a leader uses the same timeline number.
  const confirmed = memory.parted?.stray === true ? null : memory.parted;
  if (!upstream.known || upstream.value.inRecovery || !walEnd.known || !cluster.known)
    return (
      confirmed ??
      secondPrimary(observation) ??
      aheadOfPrimary(observation) ??
      memory.parted ??
      promotedByHand(observation)
    );
  // The leader may have been upgraded during a pause. If that is rolled back, the local data is still valid.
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
  if (found !== null) return confirmed ?? { timeline, why: found.why };
  // The mark stays: this leader's timeline number differs, but the next leader may use the same one.
  const promotedManually = memory.parted?.stray === true && memory.parted.timeline === timeline;
  return promotedManually && sharedUntil(timeline, upstream.value) === null ? memory.parted : null;
}

/**
 * Two primaries on one timeline have diverged, even if the leader fails before its WAL can be compared. The exception
 * is a server that may be the legitimate primary: it was elected for that timeline, the leader key is its own under a
 * former name, or an etcd restore brought that key back.
 */
function secondPrimary({ name, cluster, postgres, memory }: Observed): TimelineDivergence | null {
  if (!cluster.known || !postgres.sql.known) return null;
  const { inRecovery, timeline } = postgres.sql.value;
  const { leader } = cluster.value;
  if (inRecovery || timeline === null || leader === null || leader.name === name) return null;
  const record = memberNamed(cluster.value, leader.name);
  const [claimed = 0, winner] = cluster.value.timelines?.claims.at(-1) ?? [];
  // A successor's member key may still show the timeline before its promotion, and Patroni reserves no timeline.
  if (claimed > timeline || record?.tenure === null) return null;
  const serves = record?.role === 'primary' && record.timeline === timeline;
  // The elected leader may have stopped since.
  const elected = claimed === timeline && winner === leader.name;
  if (!serves && !elected) return null;
  const rightful =
    memory.promotedHere.includes(timeline) ||
    memory.formerLeaseIds.some((id) => id === leader.leaseId) ||
    memory.store.leaderKey === leader.modRevision;
  // A daemon's first run has none of this memory, as when it replaces a Patroni of another name.
  if (rightful || memory.formerLeaseIds.length === 0 || !isOurs(postgres, cluster.value))
    return null;
  return {
    timeline,
    why: `this server accepted writes on timeline ${timeline} while ${leader.name} was the primary of that timeline`,
  };
}

/** A primary sends only WAL that it has flushed, so it has lost whatever a standby has replayed beyond its end (rule S14). */
function aheadOfPrimary({ postgres: { sql }, upstream }: Observed): TimelineDivergence | null {
  if (!sql.known || !upstream.known || upstream.value.inRecovery) return null;
  const { name, systemIdentifier, timeline, lsn } = upstream.value;
  const own = sql.value;
  if (own.systemIdentifier !== systemIdentifier || own.timeline !== timeline) return null;
  if (own.replayLsn === null || !own.inRecovery || own.replayLsn <= lsn) return null;
  const why = `this standby has replayed timeline ${timeline} up to ${formatLsn(own.replayLsn)}, but the WAL of ${name} ended at ${formatLsn(lsn)}: ${name} has lost commits`;
  return { timeline, why, replayed: true };
}

export function localHistory(observation: Observed, position: Known<Position>): LocalHistory {
  const { postgres, memory, upstream } = observation;
  return {
    position,
    control: postgres.control,
    interrupted: postgres.interrupted,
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

/** After a switchover this member must start at once: it may be the only standby that can confirm commits. */
function hasHandedOver({ cluster, name }: Observed): boolean {
  return cluster.known && cluster.value.handover?.leader === name;
}

/** This many consecutive rewinds that could not begin, over about 15 seconds, count as a failed rewind. */
const REWINDS_BEGUN = 5;

/** A rewind that never began, for example while the leader restarted, does not predict that the next one fails. */
function rewindFailed({ failures }: Observation['memory']): boolean {
  const rewinds = failures.filter(({ kind }) => kind === 'rewind');
  return rewinds.length >= REWINDS_BEGUN || rewinds.some(({ notBegun }) => !notBegun);
}

/** A member key from before the leader's promotion says nothing about the checkpoint after it (S4, field D47). */
function checkpointKnown(leader: Member, upstream: Known<UpstreamFacts>): boolean {
  if (!leader.checkpointAfterPromote || !upstream.known) return false;
  return leader.role === 'primary' && leader.timeline === upstream.value.timeline;
}

/** True only if the WAL is known to be gone (S4). */
export function lacksWal(upstream: UpstreamFacts): boolean {
  return upstream.hasWal === false;
}

/**
 * How long a standby makes no progress before WAL that its leader lacks counts as gone. The archive may be slow, and a
 * clone would take longer.
 */
export const STRANDED_MS = 5 * 60_000;

export function isStranded({ now, memory }: Pick<Observation, 'now' | 'memory'>): boolean {
  return memory.stranded !== null && now - memory.stranded.since >= STRANDED_MS;
}
