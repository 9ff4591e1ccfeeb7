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

/** The observation, with the questions that most rules ask already answered. */
export interface Situation {
  readonly observation: Observation;
  /** The view of the store; rules that need one run only when it is known. */
  readonly cluster: ClusterView;
  /** Answers of the local server, null when there are none. */
  readonly sql: SqlFacts | null;
  /** The leader key is ours: by name, and bound to our own lease. */
  readonly ours: boolean;
  /** Before the deadline with enough time left to begin something as primary (rule S1). */
  readonly mayWrite: boolean;
  /** A member other than this one holds the leader key. */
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

/** A leader whose member record is missing: it cannot be followed yet (contract 2.8). */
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
export function upstreamOf(member: Member): Upstream | null {
  const match = /^postgres(?:ql)?:\/\/(?:[^@/]*@)?(\[[^\]]+\]|[^:/?]+)(?::(\d+))?(?:[/?]|$)/.exec(
    member.connUrl ?? '',
  );
  if (match === null) return null;
  const host = (match[1] as string).replace(/^\[|\]$/g, '');
  return { name: member.name, host, port: match[2] === undefined ? 5432 : Number(match[2]) };
}

/** Shorthand: the longest wait is loop_wait unless the rule wants to look again sooner. */
export function decision(
  observation: Observation,
  rule: RuleId,
  why: string,
  steps: readonly Step[] = [],
  wakeInMs: number = observation.settings.loopWaitMs,
): Decision {
  return { rule, why, steps, wakeInMs };
}

/** PostgreSQL's processes are there, or it cannot be told that they are not (rule S4). */
export function processPossible(observation: Observation): boolean {
  return observation.postgres.postmaster.kind !== 'none';
}

/** Positively known to run and to be in recovery. */
export function runsAsStandby(situation: Situation): boolean {
  return (
    situation.observation.postgres.postmaster.kind === 'alive' && situation.sql?.inRecovery === true
  );
}

/** Positively known to run and to take writes. */
export function runsAsPrimary(situation: Situation): boolean {
  return (
    situation.observation.postgres.postmaster.kind === 'alive' &&
    situation.sql?.inRecovery === false
  );
}

/** A stop was begun and did not end in time; nothing else will end it. A restart may have come further. */
export function stopHangs({ job, postgres, memory }: Observation): boolean {
  const restarts = job?.kind === 'restart' && job.stage === 'stopping';
  const stops = job?.kind === 'stop' || job?.kind === 'handover' || restarts;
  if (!stops || job.outcome?.ok !== false || job.outcome.notBegun) return false;
  // One that failed and left PostgreSQL as it was is no reason to end it at a later look without an answer.
  return postgres.postmaster.kind === 'alive' && !postgres.sql.known && !memory.answeredSince;
}

/** PostgreSQL was stopped on purpose, and what it was stopped for came to nothing. */
export function afterFailedPlan({ job, postgres, memory }: Observation): boolean {
  const planned = job?.kind === 'handover' || job?.kind === 'restart';
  const failed = planned && job.outcome?.ok === false && !memory.answeredSince;
  return failed && postgres.postmaster.kind === 'none';
}

/** From the end of a standby's wait for others to its campaign, ms: a silent member is asked for 2 s. */
const TURN_MS = 3000;

/**
 * For how long yet pre_promote's word keeps this node out of the race, ms; null: not at all (contract 5.9). Each election
 * begins the wait of the others anew: with a short ttl their turn would never come (simulator, wa-38478).
 */
export function refusalMs({ memory, settings, now }: Observation): number | null {
  if (memory.promotionRefused === null) return null;
  const forMs = Math.max(settings.ttlMs, awaitOthersMs(settings.ttlMs) + TURN_MS);
  const left = memory.promotionRefused + forMs - now;
  return left > 0 ? left : null;
}

/** The job that is in progress, null when none is. */
export function runningJob(observation: Observation): Observation['job'] {
  return unfinished(observation.job);
}

/** What a job is called. A bootstrap has nothing to add to its kind. */
export function jobName({
  kind,
  detail,
  cause,
}: Pick<JobState, 'kind' | 'detail' | 'cause'>): string {
  if (cause === 'lost its way') return `${kind} ${detail.replace(cause, 'recovery is stuck')}`;
  return detail === '' ? kind : `${kind} ${detail}`;
}

/** LSNs and measurements change in every cycle. Digits in names, addresses and timelines are news. */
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

/** How long the leader key has been free for this member, ms. */
export function leaderlessMs({ observation }: Situation): number {
  return observation.memory.leaderlessSince === null
    ? 0
    : observation.now - observation.memory.leaderlessSince;
}
