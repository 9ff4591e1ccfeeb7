/**
 * Rules for a paused cluster (maintenance mode): the daemon renews its lease and changes only what an operator asks
 * for.
 */

import { awaitMembers } from '../dcs-reset/emptied.ts';
import { resolveOwnRestoredKey } from '../dcs-reset/restored.ts';
import { racePaused, whyPrimaryIsOutdated } from '../election/race.ts';
import { moveLeaderKey, promote } from '../leader/leading.ts';
import {
  mayStillPromote,
  resignAsStandby,
  resignation,
  wonButNeverPromoted,
} from '../leader/pending-promotion.ts';
import { restartInPlace } from '../leader/restart.ts';
import { upkeep } from '../leader/upkeep.ts';
import { failedPromotion } from '../memory/job-results.ts';
import type { Decision, Observation, Step } from '../model/model.ts';
import { followTarget, followUpstream } from '../replica/cascading.ts';
import { whyNotStreaming } from '../replica/standby-state.ts';
import {
  decision,
  isDownAfterFailedJob,
  prePromoteBackoffMs,
  type Rule,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
  upstreamOf,
} from '../situation.ts';
import { wantedSlots } from '../slots/slots.ts';
import { watchMs } from '../sync/synchronous.ts';

export const pausedRules: readonly Rule[] = [
  (situation) => (situation.observation.settings.paused ? finish(situation) : null),
  (situation) => (situation.observation.settings.paused ? release(situation) : null),
  (situation) => (situation.observation.settings.paused ? keep(situation) : null),
  (situation) => (situation.observation.settings.paused ? racePaused(situation) : null),
  (situation) => (situation.observation.settings.paused ? rejoin(situation) : null),
  (situation) => (situation.observation.settings.paused ? follow(situation) : null),
  (situation) => (situation.observation.settings.paused ? leave(situation) : null),
];

/** After a reboot during a pause PostgreSQL stays stopped. The reason says so, so that the operator does not wait. */
function leave({ observation, cluster }: Situation): Decision {
  const stopped = observation.postgres.postmaster.kind === 'none';
  const why = stopped
    ? 'paused: PostgreSQL is not running and is not started automatically until the cluster is resumed'
    : 'paused: PostgreSQL is left as it is';
  return decision(
    observation,
    'paused.wait',
    cluster.leader === null ? `${why}; ${noLeaderAdvice(observation)}` : why,
  );
}

/** Advice for a paused cluster without a leader. The last leader may still run as a primary without its daemon. */
function noLeaderAdvice({ memory, name }: Observation): string {
  const last = memory.lastLeader?.name ?? name;
  const cycle = last === name ? '' : ` (make sure first that PostgreSQL of ${last} is stopped)`;
  return `there is no leader, and none is elected until the cluster is resumed or a manual failover names a member${cycle}`;
}

/**
 * Finishes an operator's request, because no other member takes over during a pause. A primary that was stopped for a
 * failed switchover is started again, and a candidate that has won the key is promoted.
 */
function finish(situation: Situation): Decision | null {
  const { observation, ours, mayWrite } = situation;
  if (!ours) return null;
  const decided = isDownAfterFailedJob(observation)
    ? restartInPlace(situation)
    : promoteElected(situation);
  if (decided === null) return null;
  if (mayWrite) return { ...decided, rule: 'paused.finish' };
  const why = 'paused: waiting for a lease renewal before starting or promoting the primary';
  return decision(observation, 'paused.finish', why, [], 1000);
}

/** Promotes a winner whose HA cycle took the leader key but ended before it asked PostgreSQL to promote. */
function promoteElected(situation: Situation): Decision | null {
  const { observation } = situation;
  if (
    !runsAsStandby(situation) ||
    !wonButNeverPromoted(observation) ||
    mayStillPromote(observation)
  )
    return null;
  return failedPromotion(observation.memory) !== null || prePromoteBackoffMs(observation) !== null
    ? null
    : promote(situation);
}

/**
 * A leader without a running primary releases the key. After a clean shutdown it may have WAL that no other member has,
 * so it names itself as the candidate: its PostgreSQL starts soon after the pause ends.
 */
function release(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  if (!ours) return null;
  const running =
    observation.postgres.postmaster.kind !== 'none' &&
    !(observation.postgres.sql.known && observation.postgres.sql.value.inRecovery);
  if (running) return null;
  // The key comes from a backup, and others have led since. As the candidate, this member would not compare LSNs.
  const returned = resolveOwnRestoredKey(situation);
  if (returned !== null) return { ...returned, rule: 'paused.release' };
  const ended = resignation(observation);
  const { floorLsn } = ended;
  return decision(
    observation,
    'paused.release',
    'paused, and PostgreSQL is not running as a primary: releasing the leader key',
    [
      ...(observation.postgres.orphans > 0 ? [{ do: 'killOrphans' } as const] : []),
      ...resignAsStandby(
        observation,
        floorLsn === null ? ended : { ...ended, candidate: observation.name },
      ),
    ],
  );
}

function keep(situation: Situation): Decision | null {
  const { observation, cluster, ours } = situation;
  if (!runsAsPrimary(situation)) return null;
  if (ours)
    return decision(
      observation,
      'paused.keep',
      `paused. I am (${observation.name}), the leader with the lock`,
      upkeep(situation),
      watchMs(situation),
    );
  if (cluster.leader !== null)
    return (
      moveLeaderKey(situation) ??
      warning(
        decision(
          observation,
          'paused.keep',
          'paused: continuing to run as a primary without the leader key',
        ),
      )
    );
  const behind = whyPrimaryIsOutdated(situation);
  if (behind !== null)
    return warning(
      decision(observation, 'paused.keep', `paused: not acquiring the leader key: ${behind}`),
    );
  const waits = awaitMembers(situation);
  if (waits !== null) return { ...waits, rule: 'paused.keep' };
  return decision(
    observation,
    'paused.keep',
    'paused: acquiring the free leader key: PostgreSQL is already running as a primary',
    [{ do: 'campaign', claim: null }],
  );
}

/** A switchover or reinitialization that an operator requested is finished by starting the standby. */
function rejoin(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  const { postmaster, interrupted, orphans } = observation.postgres;
  const asked = observation.job?.kind === 'handover' || observation.job?.kind === 'reinitialize';
  if (!asked || observation.job?.outcome?.ok !== true || otherLeader === null) return null;
  if (postmaster.kind !== 'none' || orphans > 0 || interrupted !== null) return null;
  const target = followUpstream(situation, otherLeader);
  if (!target.known) return null;
  const upstream = target.value;
  return decision(
    observation,
    'paused.rejoin',
    `paused: starting as a standby of ${upstream?.name ?? 'no upstream'} after the ${observation.job?.kind}`,
    [{ do: 'startJob', job: { kind: 'start', as: 'standby', upstream } }],
    250,
  );
}

function follow(situation: Situation): Decision | null {
  const { observation, otherLeader, sql } = situation;
  if (otherLeader === null || !runsAsStandby(situation)) return null;
  const target = followTarget(situation, otherLeader);
  const upstream = target === null ? null : upstreamOf(target);
  const receiver = sql?.walReceiver ?? null;
  const connected =
    receiver !== null && receiver.host === upstream?.host && receiver.port === upstream?.port;
  const steps: Step[] = [];
  // A standby whose slots did not advance would retain WAL for the whole pause.
  const slots = wantedSlots(situation);
  if (slots !== null) steps.push(slots);
  if (!connected && upstream !== null) steps.push({ do: 'follow', upstream });
  const why = `paused: following ${target?.name ?? 'no upstream'}`;
  const problem = whyNotStreaming(observation);
  if (problem === null) return decision(observation, 'paused.follow', why, steps);
  return warning(
    decision(observation, 'paused.follow', `${why}, but not streaming: ${problem}`, steps),
  );
}

function warning(decided: Decision): Decision {
  return { ...decided, level: 'warning' };
}
