/** Adds the phrases of Patroni's log that runbooks and alerts search for, where they are true of Tenure. */
import { releasesAfterFailedStart } from './model/events.ts';
import type { Decision, Job, JobState, Observation } from './model/model.ts';

/** The reason of a decision as the log shows it. */
export function loggedReason(decision: Decision, seen: Observation): string {
  const phrase = phraseOf(decision, seen);
  return phrase === null ? decision.why : `${decision.why} (${phrase})`;
}

/** The outcome of a job as the log shows it. */
export function loggedOutcome({ kind, outcome }: JobState): string {
  if (kind !== 'promote' || !outcome?.ok) return outcome?.why ?? '';
  return `${outcome.why} (promoted self to leader by acquiring session lock)`;
}

function phraseOf(decision: Decision, seen: Observation): string | null {
  if (releasesAfterFailedStart(decision, seen))
    return 'removed leader key after trying and failing to start postgres';
  const job = decision.steps.find((step) => step.do === 'startJob')?.job;
  switch (decision.rule) {
    case 'blind.demote':
      return 'demoting self because DCS is not accessible and I was a leader';
    case 'follow.demote':
      return seen.memory.lastRole === 'primary'
        ? 'demoting self because I do not have the lock and I was a leader'
        : null;
    case 'campaign.race':
    case 'campaign.stand-still':
      return decision.steps.some((step) => step.do === 'campaign') ? null : lostRace(seen);
    case 'follow.steady':
      // A switchover can be over before this member has seen the leader key free.
      return preferredSuccessor(seen);
    default:
      return job === undefined ? null : jobPhrase(job, seen);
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

function lostRace(seen: Observation): string | null {
  if (seen.settings.tags.nofailover)
    return 'I will be following a different leader because I am not allowed to promote';
  const own = positionOf(seen);
  for (const { name, answer } of seen.peers) {
    if (own === null || !answer.known) continue;
    const { timeline, position, tags } = answer.value;
    if (timeline !== own.timeline || position < own.lsn || tags.nofailover) continue;
    if (position > own.lsn) return `Wal position of ${name} is ahead of my wal position`;
    const phrase = byPriority(name, tags.failoverPriority, seen);
    if (phrase !== null) return phrase;
  }
  return preferredSuccessor(seen);
}

/** Both members hold the old primary's shutdown checkpoint, and it named the one with the higher priority. */
function preferredSuccessor(seen: Observation): string | null {
  const own = positionOf(seen);
  if (own === null || !seen.cluster.known) return null;
  const { floor, leader, members } = seen.cluster.value;
  if (floor === null || floor.floorLsn === null || floor.leader === seen.name) return null;
  if (own.timeline !== floor.timeline || own.lsn < floor.floorLsn) return null;
  const named = members.find(({ name }) => name === floor.candidate);
  if (named === undefined || (leader !== null && leader.name !== named.name)) return null;
  return byPriority(named.name, named.tags.failoverPriority, seen);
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
  const { timeline, receiveLsn, replayLsn } = sql.value;
  return { timeline, lsn: Math.max(receiveLsn ?? 0, replayLsn ?? 0) };
}
