/** Starts a stopped PostgreSQL as a standby so that it can join the leader race (field D13). */
import { startWithoutUpstream } from '../leader/restart.ts';
import { backoffAfterEarlyExits } from '../memory/crash-loop.ts';
import { validHandover } from '../memory/last-leader.ts';
import type { Decision } from '../model/model.ts';
import { awaitsSuccessor, pauseAfterFailure } from '../replica/bootstrap.ts';
import { decision, endOrphans, leaderlessMs, type Situation } from '../situation.ts';
import { activeSync } from '../sync/eligibility.ts';
import { mayRaceAfterManualPromotion } from '../timeline/manual-promotion.ts';
import { awaitsNamedCandidate } from './candidates.ts';
import { requestedFailover } from './requested-candidate.ts';

const SOON_MS = 250;
/** The longest delay before restarting a standby that keeps crashing. It is short, as that standby may have to lead. */
const LEADERLESS_PAUSE_MS = 5000;

export function killOrphansBeforeStart({ observation }: Situation): Decision | null {
  return endOrphans(observation, 'campaign.end-orphans');
}

/** Without the leader key PostgreSQL is only ever started as a standby, even if it was a primary (field D13). */
export function startStandby(situation: Situation): Decision | null {
  const { observation } = situation;
  const { postmaster, interrupted, dataDirectory } = observation.postgres;
  if (postmaster.kind !== 'none' || dataDirectory.kind !== 'cluster') return null;
  if (interrupted !== null) {
    return decision(
      observation,
      'campaign.start-standby',
      `the data directory is incomplete (${interrupted} unfinished); waiting for a leader to clone from`,
      [],
      1000,
    );
  }
  const { parted } = observation.memory;
  if (
    parted !== null &&
    requestedFailover(situation.cluster) !== observation.name &&
    !mayRaceAfterManualPromotion(situation)
  )
    return decision(
      observation,
      'campaign.start-standby',
      `not starting PostgreSQL while there is no leader: ${parted.why}; if this member should become the leader, start PostgreSQL manually`,
      [],
      1000,
    );
  const pause = pauseAfterFailure(observation);
  if (pause > 0)
    return decision(
      observation,
      'campaign.start-standby',
      `start failed: ${observation.memory.failures.at(-1)?.why ?? ''}; waiting before the next attempt`,
      [],
      Math.min(pause, 1000),
    );
  const early = backoffAfterEarlyExits(observation, LEADERLESS_PAUSE_MS);
  if (early !== null)
    return decision(observation, 'campaign.start-standby', early.why, [], Math.min(early.ms, 1000));
  if (awaitsSuccessor(situation))
    return decision(
      observation,
      'campaign.start-standby',
      'PostgreSQL crashed and the leader key was released; waiting for a new leader to compare WAL with before starting',
      [],
      SOON_MS,
    );
  if (yieldsToCandidate(situation))
    return decision(
      observation,
      'campaign.start-standby',
      'waiting for the switchover candidate to take the leader key before starting',
      [],
      SOON_MS,
    );
  return decision(
    observation,
    'campaign.start-standby',
    'no leader; starting as a standby to join the leader race',
    [{ do: 'startJob', job: startWithoutUpstream(situation) }],
    SOON_MS,
  );
}

/** A start would only compete with the promotion, if other standbys can confirm the first commits (rule F4). */
function yieldsToCandidate(situation: Situation): boolean {
  const { observation, cluster } = situation;
  const { name, settings } = observation;
  const handover = validHandover(situation);
  if (handover?.leader !== name || handover.floorLsn === null) return false;
  // With zones, this member may be the only standby outside the candidate's zone.
  const spare =
    (activeSync({ settings, cluster })?.quorum ?? 0) > 0 && !settings.synchronousCrossZone;
  return spare && awaitsNamedCandidate(handover, cluster, name, leaderlessMs(situation));
}
