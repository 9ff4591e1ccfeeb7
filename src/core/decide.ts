/**
 * Tries the rules in order and returns the decision of the first that applies. `decide` is pure: the same observation
 * always gives the same decision, which names its rule and its reason.
 */

import { repairStandby, withoutDamagedSource } from './damage/repair.ts';
import { leaveDamagedPrimary } from './damage/switchover.ts';
import { leaderRaceRules } from './election/race.ts';
import { crashLoopRules, leavesAfterCrashes } from './leader/crashes.ts';
import { leaveDegradedPrimary } from './leader/degraded-primary.ts';
import { leaderRules } from './leader/leading.ts';
import { pendingPromotionRules } from './leader/pending-promotion.ts';
import { withAbandonedSenders } from './leader/stale-walsenders.ts';
import { diskStalled } from './leader/stalled-disks.ts';
import { failedDiskRules, unhealthyLeaderRules } from './leader/unhealthy.ts';
import { lastProbeInMs, UNRESPONSIVE_PROBE_MS } from './memory/unresponsive.ts';
import type { Decision, Observation } from './model/model.ts';
import { due } from './model/schedule.ts';
import { restartBrokenStandby } from './operations/broken-logins.ts';
import { inProgress } from './operations/job-progress.ts';
import { pausedRules } from './operations/paused.ts';
import { restartOrderRules } from './operations/restart-order.ts';
import { restartAndReinitRules } from './operations/restart-reinit.ts';
import { runningJobRules } from './operations/running-job.ts';
import { shutDownWithoutEtcd, shutdownRules } from './operations/shutdown.ts';
import { switchoverRules } from './operations/switchover.ts';
import { foreignDirectory, joinRules, unreadableDirectory } from './replica/bootstrap.ts';
import { followerRules } from './replica/following.ts';
import { decision, type Rule, runningJob, type Situation, situation } from './situation.ts';
import { slotCopyRules } from './slots/copy-restart.ts';
import { cascadeSlots, failsafeSlots } from './slots/slots.ts';
import { standbyBootstrap } from './standby-cluster/bootstrap.ts';
import { clusterDemotionRules } from './standby-cluster/demotion.ts';
import { followWithoutEtcd, standbyLeaderRules } from './standby-cluster/leader.ts';
import { unknownConfig, withPendingSync } from './standby-cluster/promotion.ts';
import { catchUp } from './standby-cluster/rejoin.ts';
import { awaitSiteCopy } from './standby-cluster/site-copy.ts';
import { openGateSteps, withStandbyGateOpened } from './sync/client-gate.ts';
import { syncDuringCheckpoint, synchronousRules, withAwaited } from './sync/synchronous.ts';
import { stopDeposed } from './takeover/deposed.ts';
import { firstStandbyMs, takeoverRules } from './takeover/rules.ts';
import { endSuspension, endSuspensionWithoutEtcd } from './takeover/suspended.ts';

/** Restricts `rules` to the situations in which `condition` holds. */
function only(condition: (current: Situation) => boolean, rules: readonly Rule[]): readonly Rule[] {
  return rules.map((rule) => (current) => (condition(current) ? rule(current) : null));
}

const inStandbyCluster = ({ observation }: Situation): boolean =>
  observation.settings.standbyCluster;

/** Every rule, in the order in which they are tried. */
const rules: readonly Rule[] = [
  endSuspension,
  ...pendingPromotionRules,
  ...failedDiskRules,
  stopDeposed,
  ...shutdownRules,
  ...unhealthyLeaderRules,
  ...takeoverRules,
  ...restartAndReinitRules,
  awaitSiteCopy,
  ...only(inStandbyCluster, [catchUp]),
  ...runningJobRules,
  diskStalled,
  restartBrokenStandby,
  ...only(inStandbyCluster, standbyBootstrap),
  ...joinRules,
  ...only(inStandbyCluster, clusterDemotionRules),
  ...switchoverRules,
  leaveDamagedPrimary,
  leaveDegradedPrimary,
  repairStandby,
  ...only(inStandbyCluster, standbyLeaderRules),
  unknownConfig,
  ...synchronousRules,
  ...pausedRules,
  ...crashLoopRules,
  ...leaderRules,
  ...restartOrderRules,
  ...slotCopyRules,
  ...only(({ otherLeader }) => otherLeader !== null, followerRules),
  ...only(({ cluster }) => cluster.leader === null, leaderRaceRules),
];

/** Returns a decision for every possible observation (field D66). */
export function decide(observation: Observation): Decision {
  if (!observation.cluster.known) return decideWithoutEtcd(observation, observation.cluster.why);
  const view = situation(withPendingSync(observation), observation.cluster.value);
  for (const rule of rules) {
    const chosen = rule(view);
    if (chosen === null) continue;
    const decided = withoutDamagedSource(chosen, view);
    // A primary that is not demoted yet keeps its synchronous standbys, although the mode counts as off.
    const served = inStandbyCluster(view)
      ? decided
      : withAwaited(syncDuringCheckpoint(decided, view), view);
    return withWakeTime(withAbandonedSenders(withStandbyGateOpened(served, view), view), view);
  }
  return decision(
    observation,
    'none',
    'no rule applies to this situation; nothing is changed',
    [],
    1000,
  );
}

/**
 * Sets when the next HA cycle starts: no later than a scheduled switchover or restart, and soon while PostgreSQL is
 * unresponsive or a primary that keeps crashing waits for a standby to reconnect.
 */
function withWakeTime(decided: Decision, current: Situation): Decision {
  const { observation, cluster } = current;
  const times = [cluster.failover?.scheduledAt, observation.scheduledRestart?.at].map((at) => {
    const state = at ? due(at, observation) : null;
    return state?.when === 'later' ? state.inMs : decided.wakeInMs;
  });
  const { silence, diskSilence } = observation.memory;
  const responsive = silence.since === null && diskSilence.since === null;
  const probeMs =
    responsive && !leavesAfterCrashes(current) ? decided.wakeInMs : UNRESPONSIVE_PROBE_MS;
  const wakeInMs = Math.min(decided.wakeInMs, probeMs, firstStandbyMs(observation), ...times);
  const idleLeader = current.ours && decided.steps.length === 0;
  const lastMs = idleLeader
    ? lastProbeInMs([silence, diskSilence], observation.now, observation.settings)
    : null;
  return { ...decided, wakeInMs: lastMs ?? wakeInMs };
}

/**
 * Decides while etcd is unreachable. A primary keeps running until its deadline, which the fence enforces, and a
 * standby keeps running indefinitely (rules S1, S4).
 */
function decideWithoutEtcd(observation: Observation, why: string): Decision {
  if (observation.stopping) return shutDownWithoutEtcd(observation);
  if (observation.request !== null) {
    const reply = { status: 503, text: `${observation.request.do} failed`, why };
    const step = { do: 'answer', request: observation.request.id, ...reply } as const;
    return decision(
      observation,
      'blind.request',
      `${observation.request.do} refused: ${why}`,
      [step],
      0,
    );
  }
  const suspension = endSuspensionWithoutEtcd(observation);
  if (suspension !== null) return suspension;
  const directory = unreadableDirectory(observation) ?? foreignDirectory(observation);
  if (directory !== null) return directory;
  const unreadable = `cannot read from etcd: ${why.replace(/^etcd: read: /, '')}`;
  const job = runningJob(observation);
  if (job !== null)
    return decision(
      observation,
      'blind.busy',
      `${inProgress(job.kind, job.phase)}; ${unreadable}`,
      [],
      1000,
    );
  const { deadline } = observation.lease;
  const primary = observation.postgres.sql.known && !observation.postgres.sql.value.inRecovery;
  if (!primary || observation.settings.paused) {
    const slots = failsafeSlots(observation);
    return decision(
      observation,
      'blind.wait',
      `${unreadable}; PostgreSQL is left as it is`,
      [...(slots === null ? [] : [slots]), ...followWithoutEtcd(observation)],
      1000,
    );
  }
  if (deadline !== null && observation.now < deadline) {
    return decision(
      observation,
      'blind.primary',
      `etcd is unreachable; this primary stops accepting writes within ${Math.ceil((deadline - observation.now) / 1000)} s unless its leadership is confirmed`,
      [
        ...openGateSteps(observation, null),
        ...cascadeSlots(observation, observation.cascadePositions),
      ],
      500,
    );
  }
  return decision(
    observation,
    'blind.demote',
    'demoting: etcd is unreachable and the lease was not renewed in time',
    [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    250,
  );
}
