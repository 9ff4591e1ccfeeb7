/** What an operator asked of this node itself: restart, reinitialize (contract 3.6, 5.19; rules S7, S9). */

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
import { AS_STANDBY, followsStranger, isOurs } from '../replica/identity.ts';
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
import { doorFor } from '../sync/client-gate.ts';
import { isNamed, withdraw } from '../sync/leave-sync.ts';
import { raisedTooEarly } from './restart-order.ts';

const SOON_MS = 200;

export const requesting: readonly Rule[] = [restart, reinitialize, scheduledRestart];

/** Words of contract 3.6, each with the reason in ours. */
const NOT_SATISFIED = 'restart conditions are not satisfied';
export const STILL_STARTING = 'postgres is still starting';
const NO_LEADER = 'Cluster has no leader, can not reinitialize';

function answer(s: Situation, rule: RuleId, text: string, why: string): Decision | null {
  const { observation } = s;
  if (observation.request === null) return null;
  const told: RequestAnswer = { status: 503, text, why };
  return decision(
    observation,
    rule,
    `${observation.request.do} refused: ${why}`,
    [{ do: 'answer', request: observation.request.id, ...told }],
    SOON_MS,
  );
}

function restart(s: Situation): Decision | null {
  const { request } = s.observation;
  if (request?.do !== 'restart') return null;
  const refuse = (text: string, why: string): Decision | null =>
    answer(s, 'request.restart', text, why);
  const job = runningJob(s.observation);
  if (job?.kind === 'start') return refuse(STILL_STARTING, `start ${job.detail}: ${job.phase}`);
  if (job !== null) return refuse(`${job.kind} already in progress`, job.phase);
  const unmet = unmetCondition(s, request.filter);
  if (unmet !== null) return refuse(NOT_SATISFIED, unmet);
  const early = runsAsPrimary(s) ? raisedTooEarly(s) : null;
  // Patroni has no words for this, and an operator cannot do without them: patronictl shows nothing else.
  if (early !== null) return refuse(`${NOT_SATISFIED}: ${early}`, early);
  const plan = restartAs(s);
  if (typeof plan === 'string') {
    const starting = s.observation.postgres.ready === 'rejecting';
    return refuse(starting ? STILL_STARTING : 'restart failed', plan);
  }
  return begin(s, 'request.restart', plan, request);
}

function begin(
  s: Situation,
  rule: RuleId,
  plan: Exclude<ReturnType<typeof restartAs>, string>,
  { timeoutMs, id }: Pick<RestartRequest, 'timeoutMs'> & { readonly id?: number },
): Decision {
  // Commits would wait for it (contract 5.19).
  const leaving = runsAsStandby(s) ? withdraw(s, rule, 'restarting', 'stops') : null;
  if (leaving !== null) return leaving;
  return decision(
    s.observation,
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

/** As what it is to come up again, or why it cannot be restarted now. */
function restartAs(s: Situation):
  | {
      readonly as: 'primary' | 'standby';
      readonly upstream: Upstream | null;
      readonly door?: true;
    }
  | string {
  const { observation, otherLeader } = s;
  if (runsAsPrimary(s)) {
    // It comes back as a primary, so the authority for that must last (rule S1).
    if (!s.ours) return 'this primary does not hold the leader key';
    const early = raisedTooEarly(s);
    if (early !== null) return early;
    return s.mayWrite
      ? {
          as: 'primary',
          upstream: null,
          ...doorFor(s.cluster),
        }
      : "too little confirmed time is left on the leader's lease; check the connection to etcd";
  }
  if (!runsAsStandby(s) && !isLeftStopped(s))
    return observation.postgres.sql.known
      ? 'PostgreSQL is not running'
      : observation.postgres.sql.why;
  // It would come up as a standby of nobody.
  if (followsStranger(observation, s.cluster, observation.memory))
    return 'this standby follows a primary that etcd has no record of';
  const { standbyCluster } = observation.settings;
  // Its primary may only lack a daemon: commits may wait for this standby, and by it others know that it runs.
  if (
    observation.settings.paused &&
    !standbyCluster &&
    otherLeader === null &&
    s.sql?.follows === true
  )
    return 'the cluster is paused and has no leader, so this standby would not reconnect; start Tenure on the primary first, or use pg_ctl';
  const upstream = standbyCluster ? standbyUpstream(s) : followUpstream(s, otherLeader);
  return upstream.known ? { as: 'standby', upstream: upstream.value } : upstream.why;
}

/** A standby that only the pause keeps from being started, as after a reboot; not one that we stopped to compare it. */
function isLeftStopped({ observation, cluster, otherLeader }: Situation): boolean {
  const { postgres, settings, memory, job } = observation;
  const { postmaster, control, standbySignal, interrupted } = postgres;
  if (!settings.paused || otherLeader === null || postmaster.kind !== 'none') return false;
  if (memory.parted !== null || job?.kind === 'stop' || job?.kind === 'rewind') return false;
  const wasStandby = standbySignal && control.known && AS_STANDBY.includes(control.value.state);
  return wasStandby && interrupted === null && isOurs(postgres, cluster);
}

/** Conditions hold for the server that runs now (contract 5.19: checked when it is done). */
function unmetCondition(s: Situation, filter: RestartFilter): string | null {
  const { sql } = s;
  if (sql === null) {
    const { role, olderThan, pendingOnly } = filter;
    const any = (role ?? 'replica') === 'replica' && olderThan === null && !pendingOnly;
    return !any && isLeftStopped(s) ? 'PostgreSQL is a replica that is not running' : null;
  }
  const inRecoveryAs =
    s.ours && s.observation.settings.standbyCluster ? 'standby_leader' : 'replica';
  const role = sql.inRecovery ? inRecoveryAs : 'primary';
  if (filter.role !== null && filter.role !== role) return `PostgreSQL is a ${role}`;
  if (filter.olderThan !== null && sql.serverVersion >= filter.olderThan)
    return `PostgreSQL has version ${sql.serverVersion}, not below ${filter.olderThan}`;
  if (filter.pendingOnly && sql.pendingRestart.length === 0) return 'no restart is pending';
  return null;
}

function scheduledRestart(s: Situation): Decision | null {
  const { observation, sql } = s;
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
  const how = restartAs(s);
  // Begun in time, it waits for the leader to name another in /sync: longer than a schedule may be late.
  if (state.when === 'never' && observation.memory.withdrawingSince === null)
    return drop(typeof how === 'string' ? `${state.why}; ${how}` : state.why);
  const unmet = unmetCondition(s, plan.filter);
  if (unmet !== null) return drop(unmet);
  return typeof how === 'string'
    ? null
    : begin(s, 'request.scheduled-restart', how, { timeoutMs: plan.timeoutMs });
}

/** Work that leaves the data directory as it was, or is about to be replaced anyway (rule S9). */
const CANCELLABLE: readonly JobKind[] = ['clone', 'reinitialize', 'rewind', 'start'];

function reinitialize(s: Situation): Decision | null {
  const { observation, cluster, otherLeader } = s;
  const { request } = observation;
  if (request?.do !== 'reinitialize') return null;
  const refuse = (text: string, why: string): Decision | null =>
    answer(s, 'request.reinitialize', text, why);
  if (cluster.leader === null) return refuse(NO_LEADER, 'no member holds the leader key');
  if (otherLeader === null)
    return refuse(
      'I am the leader, can not reinitialize',
      'this member holds the leader key; switch over first',
    );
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
  return beginReinitialize(s, request, otherLeader);
}

function beginReinitialize(
  s: Situation,
  request: ReinitializeRequest,
  otherLeader: NonNullable<Situation['otherLeader']>,
): Decision | null {
  const { observation } = s;
  const from = request.fromLeader ? upstreamOf(otherLeader) : cloneSource(s, otherLeader);
  const problem = from === null ? `${otherLeader.name} has no usable conn_url` : sourceProblem(s);
  // There is a leader: Patroni, which does not ask it first, has no words for this.
  if (from === null || problem !== null)
    return answer(s, 'request.reinitialize', `${problem}, can not reinitialize`, problem ?? '');
  const leaving = withdraw(s, 'request.reinitialize', 'reinitializing');
  if (leaving !== null) return leaving;
  // Not out of an archive that may be what is wrong (contract 5.19), or too old (see cloneSource).
  const alone = request.fromLeader || isNamed(s);
  const job = { kind: 'reinitialize', from, request: request.id } as const;
  return decision(
    observation,
    'request.reinitialize',
    `asked to reinitialize from ${alone ? from.name : sourceText(s, from)}`,
    [{ do: 'startJob', job: alone ? { ...job, basebackup: true } : job }],
    SOON_MS,
  );
}

/** A copy is given up only for one that is there to be had (rule S7). */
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
