/** Defines a rule, the situation that it is given, and the predicates that rules share. */

import { unfinished } from './model/member-state.ts';
import type {
  ClusterView,
  Decision,
  JobState,
  Member,
  Observation,
  SqlFacts,
  Step,
  Upstream,
} from './model/model.ts';
import type { RuleId } from './model/rules.ts';
import { awaitOthersMs, promotionMarginMs } from './model/timing.ts';
import { newestSync } from './sync/eligibility.ts';

/** The observation, with derived facts that most rules need. */
export interface Situation {
  readonly observation: Observation;
  /** The cluster's keys in etcd. Rules run only after a successful read. */
  readonly cluster: ClusterView;
  /** The results of querying the local PostgreSQL; null if it did not answer. */
  readonly sql: SqlFacts | null;
  /** The leader key names this member and is attached to this daemon's lease. */
  readonly ours: boolean;
  /** Enough time remains before the deadline to start or promote a primary (rule S1). */
  readonly mayWrite: boolean;
  /** The holder of the leader key, if that is another member. */
  readonly otherLeader: Member | null;
}

/** Returns null when the rule does not apply. The decision carries the rule's id. */
export type Rule = (situation: Situation) => Decision | null;

export function situation(observation: Observation, view: ClusterView): Situation {
  const sync = newestSync(observation.name, view, observation.peers);
  const cluster = sync === view.sync ? view : { ...view, sync };
  const leader = cluster.leader;
  const ours =
    leader !== null &&
    leader.name === observation.name &&
    observation.lease.holdsLeaderKey &&
    leader.leaseId === observation.lease.leaseId;
  const { deadline } = observation.lease;
  const otherLeader =
    leader === null || leader.name === observation.name
      ? null
      : (memberNamed(cluster, leader.name) ?? unknownMember(leader.name));
  return {
    observation,
    cluster,
    sql: observation.postgres.sql.known ? observation.postgres.sql.value : null,
    ours,
    mayWrite:
      deadline !== null &&
      observation.now < deadline - promotionMarginMs(observation.settings.ttlMs),
    otherLeader,
  };
}

export function memberNamed(cluster: ClusterView, name: string): Member | null {
  return cluster.members.find((member) => member.name === name) ?? null;
}

/** A placeholder for a leader whose member key is missing. It has no address, so it cannot be followed yet. */
export function unknownMember(name: string): Member {
  return {
    name,
    leaseId: null,
    modRevision: 0,
    connUrl: null,
    apiUrl: null,
    state: 'unknown',
    role: 'unknown',
    version: null,
    checkpointAfterPromote: true,
    tags: {
      nofailover: false,
      failoverPriority: 1,
      noloadbalance: false,
      clonefrom: false,
      nostream: false,
      nosync: false,
      syncPriority: 1,
      replicatefrom: null,
      raw: {},
    },
    pendingRestart: false,
    pendingRestartReason: null,
    scheduledRestart: null,
    position: null,
    replayLsn: null,
    receiveLsn: null,
    replicationState: null,
    timeline: null,
    pause: false,
    tenure: null,
  };
}

/** Host and port of a member's `conn_url`; null when it has none that can be used. */
export function upstreamOf(
  member: Pick<Member, 'name'> & Partial<Pick<Member, 'connUrl'>>,
): Upstream | null {
  const match = /^postgres(?:ql)?:\/\/(?:[^@/]*@)?(\[[^\]]+\]|[^:/?]+)(?::(\d+))?(?:[/?]|$)/.exec(
    member.connUrl ?? '',
  );
  if (match === null) return null;
  const host = (match[1] as string).replace(/^\[|\]$/g, '');
  return { name: member.name, host, port: match[2] === undefined ? 5432 : Number(match[2]) };
}

/** Builds a decision. By default, the next HA cycle starts after `loop_wait`. */
export function decision(
  observation: Observation,
  rule: RuleId,
  why: string,
  steps: readonly Step[] = [],
  wakeInMs: number = observation.settings.loopWaitMs,
): Decision {
  return { rule, why, steps, wakeInMs };
}

export function endOrphans(observation: Observation, rule: RuleId): Decision | null {
  const { postmaster, orphans } = observation.postgres;
  if (postmaster.kind !== 'none' || orphans === 0) return null;
  const why = `killing ${orphans} processes that outlived their postmaster and may still acknowledge commits`;
  return decision(observation, rule, why, [{ do: 'killOrphans' }], 0);
}

/** PostgreSQL is known to be running and in recovery. */
export function runsAsStandby(situation: Situation): boolean {
  return (
    situation.observation.postgres.postmaster.kind === 'alive' && situation.sql?.inRecovery === true
  );
}

/** PostgreSQL is known to be running and not in recovery. */
export function runsAsPrimary(situation: Situation): boolean {
  return (
    situation.observation.postgres.postmaster.kind === 'alive' &&
    situation.sql?.inRecovery === false
  );
}

/** A stop timed out and the postmaster is still there. A restart counts only if it failed while stopping. */
export function stopHangs({ job, postgres, memory }: Observation): boolean {
  const restarts = job?.kind === 'restart' && job.stage === 'stopping';
  const stops = job?.kind === 'stop' || job?.kind === 'handover' || restarts;
  if (!stops || job.outcome?.ok !== false || job.outcome.notBegun) return false;
  // A server that has answered since the failed stop must not be killed because a later query fails.
  return postgres.postmaster.kind === 'alive' && !postgres.sql.known && !memory.answeredSince;
}

/** PostgreSQL is down after a failed switchover or restart. */
export function isDownAfterFailedJob({
  job,
  postgres,
  memory,
}: Pick<Observation, 'job' | 'postgres' | 'memory'>): boolean {
  const planned = job?.kind === 'handover' || job?.kind === 'restart';
  const failed = planned && job.outcome?.ok === false && !memory.answeredSince;
  return failed && postgres.postmaster.kind === 'none';
}

/** The time a standby needs to campaign after it stops waiting for others. Querying a dead member takes 2 s of it. */
const TURN_MS = 3000;

/**
 * How much longer this member stays out of the leader race after `pre_promote` refused; null if it may take part. Each
 * election restarts the other members' wait, so with a short `ttl` the period must cover that wait too
 * (test/sim/found/refused-again-before-the-others-turn.json).
 */
export function prePromoteBackoffMs({ memory, settings, now }: Observation): number | null {
  if (memory.promotionRefused === null) return null;
  const forMs = Math.max(settings.ttlMs, awaitOthersMs(settings.ttlMs) + TURN_MS);
  const left = memory.promotionRefused + forMs - now;
  return left > 0 ? left : null;
}

/** The job that is in progress, null when none is. */
export function runningJob(observation: Observation): Observation['job'] {
  return unfinished(observation.job);
}

/** The job's name in messages. */
export function jobName({
  kind,
  detail,
  cause,
}: Pick<JobState, 'kind' | 'detail' | 'cause'>): string {
  if (cause === 'lost its way') return `${kind} ${detail.replace(cause, 'recovery is stuck')}`;
  // The detail is the source. Without the preposition, it would read as the member whose data are replaced.
  if (kind === 'clone' || kind === 'reinitialize' || kind === 'rewind')
    return `${kind} from ${detail}`;
  return detail === '' ? kind : `${kind} ${detail}`;
}

/** Ignores LSNs and measurements, which change in every cycle, but not digits in names, addresses and timelines. */
export function sameReason(one: Decision, other: Decision): boolean {
  if (one.rule !== other.rule) return false;
  return one.why === other.why || withoutMeasurements(one.why) === withoutMeasurements(other.why);
}

const LSN = /(?<![\w./-])[0-9A-F]{1,8}\/[0-9A-F]{1,8}(?![\w/])/g;
const QUANTITY = /(?<![\w.-])-?\d+(?:\.\d+)?(?= ?%| (?:ms|s|seconds|minutes|bytes|[kMGT]B)\b)/g;
/** The phase of a job may be any output of a tool, with its counters, times and file names. */
const PHASE = /(?<= in progress: ).*/s;

function withoutMeasurements(text: string): string {
  return text
    .replace(LSN, '#')
    .replace(QUANTITY, '#')
    .replace(PHASE, (phase) => phase.replace(/\d[\dA-F]*/g, '#'));
}

/** How long this member has seen the leader key free. */
export function leaderlessMs({ observation }: Situation): number {
  return observation.memory.leaderlessSince === null
    ? 0
    : observation.now - observation.memory.leaderlessSince;
}

/** The cluster's system identifier. Undefined: `/initialize` has none. */
export function systemOf({ initialize }: ClusterView): string | undefined {
  return initialize.kind === 'initialized' ? initialize.systemIdentifier : undefined;
}
