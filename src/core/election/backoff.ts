/** `primary_race_backoff`: delays the leader race while the primary that lost the leader key still sends WAL. */
import { validHandover } from '../memory/last-leader.ts';
import type { Decision } from '../model/model.ts';
import { decision, leaderlessMs, runsAsStandby, type Situation } from '../situation.ts';

const RECHECK_MS = 1000;

/** How long after the loss of the leader key the race starts, unless more WAL arrives. */
export function backoffMs(situation: Situation): number {
  const { settings, memory } = situation.observation;
  const { primaryRaceBackoffMs: limit = 0, loopWaitMs } = settings;
  const { leaderlessSince, received } = memory;
  if (limit === 0 || leaderlessSince === null || received === undefined) return 0;
  if (settings.paused || settings.standbyCluster) return 0;
  const { failover } = situation.cluster;
  const requested =
    failover !== null && failover.candidate !== null && failover.scheduledAt === null;
  if (requested || validHandover(situation) !== null) return 0;
  // It takes one loop_wait without new WAL to conclude that the primary has stopped writing.
  return Math.min(limit, Math.max(0, received.at - leaderlessSince) + loopWaitMs);
}

export function backOff(situation: Situation): Decision | null {
  const left = backoffMs(situation) - leaderlessMs(situation);
  if (left <= 0 || !runsAsStandby(situation)) return null;
  return decision(
    situation.observation,
    'campaign.backoff',
    `delaying failover for another ${Math.round(left)} ms: primary_race_backoff is set and the old primary may still be sending WAL`,
    [],
    Math.min(RECHECK_MS, Math.ceil(left)),
  );
}
