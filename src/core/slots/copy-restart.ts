/** Restarts a standby that lacks a logical slot: PostgreSQL reads the files of slots only at startup. */
import type { Decision, Member } from '../model/model.ts';
import { followUpstream } from '../replica/cascading.ts';
import { decision, type Rule, runsAsStandby, type Situation } from '../situation.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { hasReplacement, isListedInSync, withdraw } from '../sync/leave-sync.ts';
import { logicalTask } from './logical-slots.ts';

const RULE = 'follow.copy-slots';
const SOON_MS = 200;
/** The interval between two standbys' turns, in which the first one's `slotCopy` reaches the others. */
const TURN_MS = 2000;
/** How long a standby waits for another that is not streaming, ms. */
const PATIENCE_MS = 60_000;

export const slotCopyRules: readonly Rule[] = [restartToCopy];

function restartToCopy(situation: Situation): Decision | null {
  const { observation, cluster, otherLeader, sql } = situation;
  const { copyableSlots } = observation.postgres;
  if (!copyableSlots || sql === null || !runsAsStandby(situation) || observation.settings.paused)
    return null;
  if (otherLeader?.role !== 'primary' || otherLeader.state !== 'running') return null;
  // A restart would end an operator's replay pause, or remove the candidate of a switchover.
  if (sql.replayPaused || cluster.failover?.scheduledAt === null) return null;
  if (restartFailed(situation)) return null;
  const task = logicalTask(situation, sql);
  if (task === null || sql.walReceiver?.status !== 'streaming') return null;
  const names = copyableSlots.names.filter(
    (name) =>
      task.watched?.includes(name) ||
      (task.role === 'copies' && task.slots.some((slot) => slot.name === name)),
  );
  const target = followUpstream(situation, otherLeader);
  if (
    names.length === 0 ||
    !target.known ||
    !hasTurn(situation, observation.now - copyableSlots.since)
  )
    return null;
  const job = { kind: 'restart', as: 'standby', timeoutMs: null, request: null } as const;
  return (
    withdraw(situation, RULE, 'restarting to copy logical slots', 'stops') ??
    decision(
      observation,
      RULE,
      `restarting the standby to copy logical slots from ${otherLeader.name}: ${names.join(', ')}`,
      [{ do: 'startJob', job: { ...job, upstream: target.value } }],
      SOON_MS,
    )
  );
}

/** A restart that failed before PostgreSQL stopped leaves the slots due, and would otherwise be repeated at once. */
function restartFailed({ observation: { job, now } }: Situation): boolean {
  return (
    job?.kind === 'restart' && job.outcome?.ok === false && now - job.outcome.endedAt < PATIENCE_MS
  );
}

/** Standbys take turns, the synchronous ones last, so that another can replace each of them. */
function hasTurn(situation: Situation, waitedMs: number): boolean {
  const { observation, cluster, otherLeader } = situation;
  const standbys = cluster.members.filter(
    ({ name, leaseId, tags }) =>
      name !== otherLeader?.name && leaseId !== null && !tags.nostream && !tags.nofailover,
  );
  const last = ({ name }: Member): number => Number(isSynchronous(name, cluster));
  const queue = standbys.toSorted((one, other) => last(one) - last(other));
  const turn = queue.findIndex(({ name }) => name === observation.name);
  const othersStream = standbys.every(
    ({ name, state, replicationState }) =>
      name === observation.name || (state === 'running' && replicationState === 'streaming'),
  );
  // Each standby begins to wait at another moment, so only the member keys can order them.
  const hasBegun = observation.memory.withdrawingSince !== null;
  const isNext = queue.every(({ tenure }, index) => {
    const state = tenure?.slotCopy;
    // The others must be able to see that this standby wants to restart.
    if (index === turn) return state !== undefined;
    // Another standby that waits goes first if it is ahead in the queue, unless this one is leaving `/sync` already.
    if (state === 'waiting') return index > turn || hasBegun;
    return state === undefined;
  });
  // The standby that restarted last streams before it is back in `/sync`.
  const quorumIsShort =
    observation.settings.synchronousMode === 'quorum' &&
    isListedInSync(situation) &&
    hasReplacement(situation);
  // Each obstacle only delays the restart, so that a standby which is stuck cannot block the others for ever.
  const obstacles = Number(!isNext) + Number(!othersStream || quorumIsShort);
  return waitedMs >= turn * TURN_MS + obstacles * PATIENCE_MS;
}
