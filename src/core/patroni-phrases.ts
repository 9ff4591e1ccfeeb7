/** Adds the phrases of Patroni's log that runbooks and alerts search for, where they are true of Tenure. */

import { releasesAfterFailedStart } from './model/events.ts';
import type { Decision, Job, JobState, Observation } from './model/model.ts';
import { standbyLsn } from './model/wal-position.ts';

/** The reason of a decision as the log shows it. */
export function loggedReason(decision: Decision, observation: Observation): string {
  const phrase = phraseOf(decision, observation);
  return phrase === null ? decision.why : `${decision.why} (${phrase})`;
}

/** The outcome of a job as the log shows it. */
export function loggedOutcome({ kind, outcome }: JobState): string {
  if (kind !== 'promote' || !outcome?.ok) return outcome?.why ?? '';
  return `${outcome.why} (promoted self to leader by acquiring session lock)`;
}

function phraseOf(decision: Decision, observation: Observation): string | null {
  if (releasesAfterFailedStart(decision, observation))
    return 'removed leader key after trying and failing to start postgres';
  const job = decision.steps.find((step) => step.do === 'startJob')?.job;
  switch (decision.rule) {
    case 'blind.demote':
      return 'demoting self because DCS is not accessible and I was a leader';
    case 'follow.demote':
      return observation.memory.lastRole === 'primary'
        ? 'demoting self because I do not have the lock and I was a leader'
        : null;
    case 'campaign.race':
    case 'campaign.stand-still':
      return decision.steps.some((step) => step.do === 'campaign') ? null : lostRace(observation);
    case 'follow.steady':
      // A switchover can be over before this member has seen the leader key free.
      return preferredSuccessor(observation);
    default:
      return job === undefined ? null : jobPhrase(job, observation);
  }
}

function jobPhrase(job: Job, { cluster }: Observation): string | null {
  if (job.kind === 'rewind') return `running pg_rewind from ${job.from.name}`;
  if (job.kind === 'start' && job.as === 'standby') return 'starting as a secondary';
  if (job.kind !== 'clone' || !cluster.known) return null;
  const { name } = job.from;
  if (!cluster.value.members.some((member) => member.name === name)) return null;
  return `trying to bootstrap from ${name === cluster.value.leader?.name ? 'leader' : 'replica'} '${name}'`;
}

function lostRace(observation: Observation): string | null {
  if (observation.settings.tags.nofailover)
    return 'I will be following a different leader because I am not allowed to promote';
  const own = positionOf(observation);
  for (const { name, answer } of observation.peers) {
    if (own === null || !answer.known) continue;
    const { timeline, position, tags } = answer.value;
    if (timeline !== own.timeline || position < own.lsn || tags.nofailover) continue;
    if (position > own.lsn) return `Wal position of ${name} is ahead of my wal position`;
    const phrase = byPriority(name, tags.failoverPriority, observation);
    if (phrase !== null) return phrase;
  }
  return preferredSuccessor(observation);
}

/** Both members hold the old primary's shutdown checkpoint, and it named the one with the higher priority. */
function preferredSuccessor(observation: Observation): string | null {
  const own = positionOf(observation);
  if (own === null || !observation.cluster.known) return null;
  const { floor, leader, members } = observation.cluster.value;
  if (floor === null || floor.floorLsn === null || floor.leader === observation.name) return null;
  if (own.timeline !== floor.timeline || own.lsn < floor.floorLsn) return null;
  const named = members.find(({ name }) => name === floor.candidate);
  if (named === undefined || (leader !== null && leader.name !== named.name)) return null;
  return byPriority(named.name, named.tags.failoverPriority, observation);
}

function byPriority(name: string, priority: number, { settings }: Observation): string | null {
  const own = settings.tags.failoverPriority;
  if (own <= 0 || priority <= own) return null;
  return `${name} has equally tolerable WAL position and priority ${priority}, while this node has priority ${own}`;
}

function positionOf({
  postgres: { sql },
}: Observation): { readonly timeline: number | null; readonly lsn: number } | null {
  if (!sql.known) return null;
  const { timeline } = sql.value;
  return { timeline, lsn: standbyLsn(sql.value) };
}
