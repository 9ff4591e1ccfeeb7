/** Maintenance mode: the daemon watches and keeps the lease, and changes nothing (contract 5.3, 5.9a, 5.10). */

import { awaitMembers } from '../dcs-reset/emptied.ts';
import { returnBackupKey } from '../dcs-reset/restored.ts';
import { leftBehind, racePaused } from '../election/race.ts';
import { moveLeaderKey, promote, restartInPlace } from '../leader/leading.ts';
import {
  mayStillPromote,
  resignAsStandby,
  resignation,
  wonUnasked,
} from '../leader/pending-promotion.ts';
import { upkeep } from '../leader/upkeep.ts';
import { failedPromotion } from '../memory/job-results.ts';
import type { Decision, Observation, Step } from '../model/model.ts';
import { followTarget, followUpstream } from '../replica/cascading.ts';
import { whyNotStreaming } from '../replica/standby-state.ts';
import {
  afterFailedPlan,
  decision,
  type Rule,
  refusalMs,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
  upstreamOf,
} from '../situation.ts';
import { wantedSlots } from '../slots/slots.ts';
import { watchMs } from '../sync/synchronous.ts';

export const paused: readonly Rule[] = [
  (s) => (s.observation.settings.paused ? finish(s) : null),
  (s) => (s.observation.settings.paused ? release(s) : null),
  (s) => (s.observation.settings.paused ? keep(s) : null),
  (s) => (s.observation.settings.paused ? racePaused(s) : null),
  (s) => (s.observation.settings.paused ? rejoin(s) : null),
  (s) => (s.observation.settings.paused ? follow(s) : null),
  (s) => (s.observation.settings.paused ? leave(s) : null),
];

/** A machine that was started again in pause comes up without its server: nobody should wait for that. */
function leave({ observation, cluster }: Situation): Decision {
  const stopped = observation.postgres.postmaster.kind === 'none';
  const why = stopped
    ? 'paused: PostgreSQL is not running and is not started automatically until the cluster is resumed'
    : 'paused: PostgreSQL is left as it is';
  return decision(
    observation,
    'paused.wait',
    cluster.leader === null ? `${why}; ${vacant(observation)}` : why,
  );
}

/** What helps, and what has to be known before: the last leader may be a primary that only lacks its daemon. */
function vacant({ memory, name }: Observation): string {
  const last = memory.lastLeader?.name ?? name;
  const cycle = last === name ? '' : ` (make sure first that PostgreSQL of ${last} is stopped)`;
  return `there is no leader, and none is elected until the cluster is resumed or a manual failover names a member${cycle}`;
}

/**
 * What was begun for an operator is not left half-way, as nobody else would serve in pause: a primary that was
 * stopped for a hand-over that came to nothing runs again, and who has won the key for one is promoted.
 */
function finish(s: Situation): Decision | null {
  const { observation, ours, mayWrite } = s;
  if (!ours) return null;
  const decided = afterFailedPlan(observation) ? restartInPlace(s) : promoteElected(s);
  if (decided === null) return null;
  if (mayWrite) return { ...decided, rule: 'paused.finish' };
  const why = 'paused: waiting for a lease renewal before starting or promoting the primary';
  return decision(observation, 'paused.finish', why, [], 1000);
}

/** PostgreSQL was never told to: the tick that took the key did not come to it. */
function promoteElected(s: Situation): Decision | null {
  const { observation } = s;
  if (!runsAsStandby(s) || !wonUnasked(observation) || mayStillPromote(observation)) return null;
  return failedPromotion(observation.memory) !== null || refusalMs(observation) !== null
    ? null
    : promote(s);
}

/**
 * A leader without a running primary would hold the key for nothing. Where that was shut down in order it may have what nobody
 * else has, and names itself: it is up again soon after the pause (simulator, z8-0-4415).
 */
function release(s: Situation): Decision | null {
  const { observation, ours } = s;
  if (!ours) return null;
  const running =
    observation.postgres.postmaster.kind !== 'none' &&
    !(observation.postgres.sql.known && observation.postgres.sql.value.inRecovery);
  if (running) return null;
  // Others have led since: named, it would take the key after the pause without asking them (simulator, test-318669).
  const returned = returnBackupKey(s);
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

function keep(s: Situation): Decision | null {
  const { observation, cluster, ours } = s;
  if (!runsAsPrimary(s)) return null;
  if (ours)
    return decision(
      observation,
      'paused.keep',
      `paused. I am (${observation.name}), the leader with the lock`,
      upkeep(s),
      watchMs(s),
    );
  if (cluster.leader !== null)
    return (
      moveLeaderKey(s) ??
      warning(
        decision(
          observation,
          'paused.keep',
          'paused: continuing to run as a primary without the leader key',
        ),
      )
    );
  const behind = leftBehind(s);
  if (behind !== null)
    return warning(
      decision(observation, 'paused.keep', `paused: not acquiring the leader key: ${behind}`),
    );
  const waits = awaitMembers(s);
  if (waits !== null) return { ...waits, rule: 'paused.keep' };
  return decision(
    observation,
    'paused.keep',
    'paused: acquiring the free leader key: PostgreSQL is already running as a primary',
    [{ do: 'campaign', claim: null }],
  );
}

/** What an operator asked for is carried through to the end: a standby that streams (contract 5.13). */
function rejoin(s: Situation): Decision | null {
  const { observation, otherLeader } = s;
  const { postmaster, interrupted, orphans } = observation.postgres;
  const asked = observation.job?.kind === 'handover' || observation.job?.kind === 'reinitialize';
  if (!asked || observation.job?.outcome?.ok !== true || otherLeader === null) return null;
  if (postmaster.kind !== 'none' || orphans > 0 || interrupted !== null) return null;
  const target = followUpstream(s, otherLeader);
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

function follow(s: Situation): Decision | null {
  const { observation, otherLeader, sql } = s;
  if (otherLeader === null || !runsAsStandby(s)) return null;
  const target = followTarget(s, otherLeader);
  const upstream = target === null ? null : upstreamOf(target);
  const receiver = sql?.walReceiver ?? null;
  const connected =
    receiver !== null && receiver.host === upstream?.host && receiver.port === upstream?.port;
  const steps: Step[] = [];
  // Without its slots moving along a standby would keep WAL for as long as the pause lasts.
  const slots = wantedSlots(s);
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
