/** Rules for an operator's request to restart or reinitialize this member (rules S7, S9). */

import { ownDamage } from '../damage/own-damage.ts';
import { whyNoSource } from '../damage/repair.ts';
import type { Decision, JobKind, Upstream } from '../model/model.ts';
import type {
  ReinitializeRequest,
  RequestAnswer,
  RestartFilter,
  RestartRequest,
} from '../model/requests.ts';
import type { RuleId } from '../model/rules.ts';
import { due } from '../model/schedule.ts';
import { cloneSource, sourceText } from '../replica/bootstrap.ts';
import { followUpstream } from '../replica/cascading.ts';
import { AS_STANDBY, followsUnknownPrimary, isOurs } from '../replica/identity.ts';
import {
  decision,
  type Rule,
  runningJob,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
  upstreamOf,
} from '../situation.ts';
import { standbyUpstream } from '../standby-cluster/rejoin.ts';
import { clientGateFor } from '../sync/client-gate.ts';
import { isListedInSync, withdraw } from '../sync/leave-sync.ts';
import { whyStandbysRestartFirst } from './restart-order.ts';

const SOON_MS = 200;

export const restartAndReinitRules: readonly Rule[] = [restart, reinitialize, scheduledRestart];

/** These are Patroni's reply texts. Tenure adds its own reason separately. */
export const NOT_SATISFIED = 'restart conditions are not satisfied';
export const STILL_STARTING = 'postgres is still starting';
const NO_LEADER = 'Cluster has no leader, can not reinitialize';

function answer(situation: Situation, rule: RuleId, text: string, why: string): Decision | null {
  const { observation } = situation;
  if (observation.request === null) return null;
  const reply: RequestAnswer = { status: 503, text, why };
  return decision(
    observation,
    rule,
    `${observation.request.do} refused: ${why}`,
    [{ do: 'answer', request: observation.request.id, ...reply }],
    SOON_MS,
  );
}

function restart(situation: Situation): Decision | null {
  const { request } = situation.observation;
  if (request?.do !== 'restart') return null;
  const refuse = (text: string, why: string): Decision | null =>
    answer(situation, 'request.restart', text, why);
  const job = runningJob(situation.observation);
  if (job?.kind === 'start') return refuse(STILL_STARTING, `start ${job.detail}: ${job.phase}`);
  if (job !== null) return refuse(`${job.kind} already in progress`, job.phase);
  const unmet = unmetCondition(situation, request.filter);
  if (unmet !== null) return refuse(NOT_SATISFIED, unmet);
  const early = runsAsPrimary(situation) ? whyStandbysRestartFirst(situation) : null;
  // Patroni has no text for this case. The reason goes into the text, because patronictl shows nothing else.
  if (early !== null) return refuse(`${NOT_SATISFIED}: ${early}`, early);
  const plan = restartAs(situation);
  if (typeof plan === 'string') {
    const starting = situation.observation.postgres.ready === 'rejecting';
    return refuse(starting ? STILL_STARTING : 'restart failed', plan);
  }
  return begin(situation, 'request.restart', plan, request);
}

function begin(
  situation: Situation,
  rule: RuleId,
  plan: Exclude<ReturnType<typeof restartAs>, string>,
  { timeoutMs, id }: Pick<RestartRequest, 'timeoutMs'> & { readonly id?: number },
): Decision {
  // A synchronous standby leaves /sync first, or commits would wait for its restart.
  const leaving = runsAsStandby(situation)
    ? withdraw(situation, rule, 'restarting', 'stops')
    : null;
  if (leaving !== null) return leaving;
  return decision(
    situation.observation,
    rule,
    `asked to restart PostgreSQL as ${plan.as}`,
    [
      ...(id === undefined
        ? [{ do: 'dropSchedule', why: 'the restart is starting' } as const]
        : []),
      { do: 'startJob', job: { kind: 'restart', ...plan, timeoutMs, request: id ?? null } },
    ],
    SOON_MS,
  );
}

/** The role and upstream for the restart, or the reason why PostgreSQL cannot be restarted now. */
function restartAs(situation: Situation):
  | {
      readonly as: 'primary' | 'standby';
      readonly upstream: Upstream | null;
      readonly door?: true;
    }
  | string {
  const { observation, otherLeader } = situation;
  if (runsAsPrimary(situation)) {
    // PostgreSQL comes back as a primary, so the leader key and enough lease time are required (rule S1).
    if (!situation.ours) return 'this primary does not hold the leader key';
    const early = whyStandbysRestartFirst(situation);
    if (early !== null) return early;
    return situation.mayWrite
      ? {
          as: 'primary',
          upstream: null,
          ...clientGateFor(situation.cluster),
        }
      : "too little confirmed time is left on the leader's lease; check the connection to etcd";
  }
  if (!runsAsStandby(situation) && !isLeftStopped(situation))
    return observation.postgres.sql.known
      ? 'PostgreSQL is not running'
      : observation.postgres.sql.why;
  // The standby would come back without an upstream.
  if (followsUnknownPrimary(observation, situation.cluster, observation.memory))
    return 'this standby follows a primary that etcd has no record of';
  const { standbyCluster } = observation.settings;
  // The primary may be running without its daemon. Its commits may need this standby, whose stream shows that it runs.
  if (
    observation.settings.paused &&
    !standbyCluster &&
    otherLeader === null &&
    situation.sql?.follows === true
  )
    return 'the cluster is paused and has no leader, so this standby would not reconnect; start Tenure on the primary first, or use pg_ctl';
  const upstream = standbyCluster
    ? standbyUpstream(situation)
    : followUpstream(situation, otherLeader);
  return upstream.known ? { as: 'standby', upstream: upstream.value } : upstream.why;
}

/** A standby that is stopped only because of the pause, as after a reboot, and not for a comparison or a rewind. */
function isLeftStopped({ observation, cluster, otherLeader }: Situation): boolean {
  const { postgres, settings, memory, job } = observation;
  const { postmaster, control, standbySignal, interrupted } = postgres;
  if (!settings.paused || otherLeader === null || postmaster.kind !== 'none') return false;
  if (memory.parted !== null || job?.kind === 'stop' || job?.kind === 'rewind') return false;
  const wasStandby = standbySignal && control.known && AS_STANDBY.includes(control.value.state);
  return wasStandby && interrupted === null && isOurs(postgres, cluster);
}

/** The conditions of a restart are checked when it is carried out, as in Patroni. */
function unmetCondition(situation: Situation, filter: RestartFilter): string | null {
  const { sql } = situation;
  if (sql === null) {
    const { role, olderThan, pendingOnly } = filter;
    const any = (role ?? 'replica') === 'replica' && olderThan === null && !pendingOnly;
    return !any && isLeftStopped(situation) ? 'PostgreSQL is a replica that is not running' : null;
  }
  const inRecoveryAs =
    situation.ours && situation.observation.settings.standbyCluster ? 'standby_leader' : 'replica';
  const role = sql.inRecovery ? inRecoveryAs : 'primary';
  if (filter.role !== null && filter.role !== role) return `PostgreSQL is a ${role}`;
  if (filter.olderThan !== null && sql.serverVersion >= filter.olderThan)
    return `PostgreSQL has version ${sql.serverVersion}, not below ${filter.olderThan}`;
  if (filter.pendingOnly && sql.pendingRestart.length === 0) return 'no restart is pending';
  return null;
}

function scheduledRestart(situation: Situation): Decision | null {
  const { observation, sql } = situation;
  const plan = observation.scheduledRestart;
  if (plan === null || observation.settings.paused || runningJob(observation) !== null) return null;
  const drop = (why: string): Decision =>
    decision(
      observation,
      'request.scheduled-restart',
      `scheduled restart dropped: ${why}`,
      [{ do: 'dropSchedule', why }],
      SOON_MS,
    );
  const other = plan.postmasterStartTime;
  if (sql !== null && other !== null && sql.postmasterStartTime !== other)
    return drop('PostgreSQL has been restarted since the restart was scheduled');
  const state = due(plan.at, observation);
  if (state.when === 'later') return null;
  const how = restartAs(situation);
  // A restart that began in time may wait for its replacement in /sync for longer than a schedule may be late.
  if (state.when === 'never' && observation.memory.withdrawingSince === null)
    return drop(typeof how === 'string' ? `${state.why}; ${how}` : state.why);
  const unmet = unmetCondition(situation, plan.filter);
  if (unmet !== null) return drop(unmet);
  return typeof how === 'string'
    ? null
    : begin(situation, 'request.scheduled-restart', how, { timeoutMs: plan.timeoutMs });
}

/** These jobs can be cancelled, because a reinitialization replaces the data directory anyway (rule S9). */
const CANCELLABLE: readonly JobKind[] = ['clone', 'reinitialize', 'rewind', 'start'];

function reinitialize(situation: Situation): Decision | null {
  const { observation, cluster, otherLeader } = situation;
  const { request } = observation;
  if (request?.do !== 'reinitialize') return null;
  const refuse = (text: string, why: string): Decision | null =>
    answer(situation, 'request.reinitialize', text, why);
  if (cluster.leader === null) return refuse(NO_LEADER, 'no member holds the leader key');
  if (otherLeader === null)
    return refuse(
      'I am the leader, can not reinitialize',
      'this member holds the leader key; switch over first',
    );
  // The clone would clear the WAL directory and the tablespaces of the data that are kept for a rollback.
  const cloneHold = observation.settings.cloneHold ?? observation.settings.stopHold;
  if (cloneHold !== undefined) return refuse(`${cloneHold}, can not reinitialize`, cloneHold);
  const busy = runningJob(observation);
  if (busy !== null && !request.force)
    return refuse(`${busy.kind} already in progress`, busy.phase);
  if (busy !== null) {
    const cancel = CANCELLABLE.includes(busy.kind);
    return decision(
      observation,
      'request.reinitialize',
      cancel
        ? `cancelling ${busy.kind} to reinitialize`
        : `waiting for the ${busy.kind} job to finish before reinitializing`,
      cancel ? [{ do: 'cancelJob' }] : [],
      SOON_MS,
    );
  }
  if (!observation.upstream.known && observation.upstream.code === 'login-pending') {
    const why = `logging in to ${otherLeader.name} before reinitializing`;
    return decision(observation, 'request.reinitialize', why, [], SOON_MS);
  }
  return beginReinitialize(situation, request, otherLeader);
}

function beginReinitialize(
  situation: Situation,
  request: ReinitializeRequest,
  otherLeader: NonNullable<Situation['otherLeader']>,
): Decision | null {
  const { observation, cluster } = situation;
  // A damaged copy is replaced by the leader's, which is scanned for that purpose. A backup may have the same damage.
  const damage = ownDamage(observation, cluster);
  const fromLeader = request.fromLeader || damage !== null;
  const from = fromLeader ? upstreamOf(otherLeader) : cloneSource(situation, otherLeader);
  const unscanned = damage === null || request.force ? null : whyNoSource(otherLeader, damage);
  const problem =
    from === null
      ? `${otherLeader.name} has no usable conn_url`
      : (sourceProblem(situation) ?? unscanned);
  // Patroni does not check the source first, so it has no text for this case.
  if (from === null || problem !== null)
    return answer(
      situation,
      'request.reinitialize',
      `${problem}, can not reinitialize`,
      problem ?? '',
    );
  const leaving = withdraw(situation, 'request.reinitialize', 'reinitializing');
  if (leaving !== null) return leaving;
  // pg_basebackup is used then, because the archive may be the problem or may be too old (see cloneSource).
  const alone = fromLeader || isListedInSync(situation);
  const job = { kind: 'reinitialize', from, request: request.id } as const;
  return decision(
    observation,
    'request.reinitialize',
    `asked to reinitialize from ${alone ? from.name : sourceText(situation, from)}`,
    [{ do: 'startJob', job: alone ? { ...job, basebackup: true } : job }],
    SOON_MS,
  );
}

/** The data directory is given up only if a source for the new one is available (rule S7). */
function sourceProblem({ observation, cluster }: Situation): string | null {
  if (!observation.upstream.known)
    return `the leader cannot be reached: ${observation.upstream.why}`;
  const { systemIdentifier, inRecovery, name } = observation.upstream.value;
  if (inRecovery && !observation.settings.standbyCluster) return `${name} is not a primary yet`;
  const { initialize } = cluster;
  if (initialize.kind === 'initialized' && initialize.systemIdentifier !== systemIdentifier)
    return `${name} has system identifier ${systemIdentifier}, not the cluster's`;
  return null;
}
