/**
 * The leader's rules for synchronous replication (rules S2, S5; field D36, D37, D40, D43).
 *
 * In each HA cycle voters.ts selects the wanted standbys, quorum.ts computes the next safe change, and `synchronize`
 * turns it into a write of `/sync` or of synchronous_standby_names, or waits for a standby to catch up.
 *
 * Invariant: `/sync` never guarantees more than PostgreSQL enforces. A standby is therefore required before `/sync`
 * relies on it, and `/sync` stops relying on it before commits stop waiting for it.
 */

import { upkeep } from '../leader/upkeep.ts';
import type { SyncContent } from '../model/cluster.ts';
import type { Decision, SqlFacts, Step } from '../model/model.ts';
import { nameKey, slotName } from '../model/names.ts';
import { decision, type Rule, runningJob, runsAsPrimary, type Situation } from '../situation.ts';
import { waitLeftMs } from './absence.ts';
import { describeClientGate, openGateSteps } from './client-gate.ts';
import { isOwnSync } from './eligibility.ts';
import {
  BLOCK_COMMITS,
  formatRequirement,
  type GuaranteeStep,
  nextStep,
  parseRequirement,
  type Requirement,
  type SyncGuarantee,
  sameRequirement,
  union,
  upholdsGuarantee,
} from './quorum.ts';
import { senderOf, sendersOf } from './standbys.ts';
import { commitsComeFirst, isStalled, lookedAt } from './streaming.ts';
import { confirmedLsn } from './unconfirmed-commits.ts';
import { wantedGuarantee } from './voters.ts';

/** Interval between HA cycles in synchronous mode. PostgreSQL has no event for a lost standby (F1). */
export const WATCH_MS = 250;
const CONSUMERS_MS = 1000;
/** Shorter intervals while commits may be waiting: after the leader's own step, and while a standby catches up. */
const SOON_MS = 10;
const WAITING_MS = 50;
/** The walsender of a stalled standby is terminated after this time, because it blocks a reconnection. */
const DEAD_SENDER_MS = 5000;
/** After a promotion, standbys are expected to connect within this time. */
const RECONNECTING_MS = 3000;
/** Commits that wait this long for a missing standby are logged as a warning. */
const LONG_WAIT_MS = 1000;

export const synchronousRules: readonly Rule[] = [
  onLeader(terminateSender),
  onLeader((situation) => decided(situation, 'writeSync')),
  onLeader((situation) => decided(situation, 'setSynchronousNames')),
  onLeader(whileGateClosed),
];

/** A checkpoint that ends sooner is not worth changing the failover candidates for, ms. */
const LONG_CHECKPOINT_MS = 2000;

/** The checkpoint before a planned stop may take minutes: commits must not wait that long for a dead standby. */
export function syncDuringCheckpoint(waiting: Decision, situation: Situation): Decision {
  const job = runningJob(situation.observation);
  if (job?.stage !== 'before-stop' || waiting.steps.length > 0) return waiting;
  for (const rule of situation.observation.now - job.startedAt < LONG_CHECKPOINT_MS
    ? []
    : synchronousRules) {
    const change = rule(situation);
    if (change !== null) return change;
  }
  return { ...waiting, wakeInMs: Math.min(waiting.wakeInMs, watchMs(situation)) };
}

/** Adds the missing standbys that commits wait for, which the leader publishes, and the end of that wait. */
export function withAwaited(decided: Decision, situation: Situation): Decision {
  const { observation, sql } = situation;
  if (
    observation.settings.synchronousMode === 'off' ||
    !situation.ours ||
    !runsAsPrimary(situation) ||
    sql === null
  )
    return decided;
  const { awaited } = wantedGuarantee(situation, sql);
  if (awaited === undefined) return decided;
  const { waitingSince } = observation.memory.streaming;
  const isLong =
    decided.rule === 'lead.steady' &&
    observation.now - (waitingSince ?? observation.now) >= LONG_WAIT_MS;
  const deadlines = awaited.map((name) => waitLeftMs(observation, { name })).filter((ms) => ms > 0);
  const wakeInMs = Math.min(decided.wakeInMs, ...deadlines);
  return { ...decided, awaited, wakeInMs, ...(isLong && { level: 'warning' }) };
}

function onLeader(rule: (situation: Situation, sql: SqlFacts) => Decision | null): Rule {
  return (situation) =>
    situation.ours && situation.mayWrite && runsAsPrimary(situation) && situation.sql !== null
      ? rule(situation, situation.sql)
      : null;
}

interface NextAction {
  readonly why: string;
  readonly step: Step | null;
  /** A step that is safe once `step` is done. Running both spares commits another HA cycle. */
  readonly following?: Step;
  readonly level?: 'warning';
}

function decided(situation: Situation, kind: Step['do']): Decision | null {
  const next = situation.sql === null ? null : synchronize(situation, situation.sql);
  if (next === null || next.step?.do !== kind) return null;
  const rule = kind === 'writeSync' ? 'sync.write' : 'sync.names';
  const steps = [next.step, ...(next.following === undefined ? [] : [next.following])];
  const { settings, memory, now } = situation.observation;
  const rest = [...upkeep(situation), ...openGateSteps(situation.observation, situation.cluster)];
  // Right after a promotion clients are waiting. Later, a step that keeps failing must not block the upkeep.
  const first = commitsComeFirst(memory.streaming, settings.synchronousMode, now);
  const all = first ? [...steps, ...rest] : [...rest, ...steps];
  const { why, level } = next;
  return { ...decision(situation.observation, rule, why, all, SOON_MS), ...(level && { level }) };
}

/** The primary runs with its client gate closed (field D39). The upkeep continues meanwhile. */
function whileGateClosed(situation: Situation, sql: SqlFacts): Decision | null {
  const { observation, cluster } = situation;
  if (observation.postgres.doorShut !== true) return null;
  const steps = openGateSteps(observation, cluster);
  const opens = steps.length > 0;
  const why = describeClientGate(observation, sql, opens);
  const closedMs = watchMs(situation, confirmedLsn(sql) === null ? null : why);
  const wakeInMs = opens ? SOON_MS : closedMs;
  return decision(observation, 'lead.door', why, [...upkeep(situation), ...steps], wakeInMs);
}

/** What the leader waits for before synchronous replication is as configured; null: nothing. */
export function waitsFor(situation: Situation): string | null {
  if (situation.observation.settings.synchronousMode === 'off' || situation.sql === null)
    return null;
  const next = synchronize(situation, situation.sql);
  return next?.step === null ? next.why : null;
}

/** The longest time until the leader's next HA cycle. `waiting` is the result of {@link waitsFor}. */
export function watchMs(situation: Situation, waiting: string | null = null): number {
  const { synchronousMode, loopWaitMs } = situation.observation.settings;
  // The consumers of failover slots wait for standbys in asynchronous mode too.
  if (synchronousMode === 'off')
    return situation.observation.postgres.failoverSettings
      ? Math.min(loopWaitMs, CONSUMERS_MS)
      : loopWaitMs;
  return Math.min(loopWaitMs, waiting !== null && endsSoon(situation) ? WAITING_MS : WATCH_MS);
}

function endsSoon(situation: Situation): boolean {
  const { observation, sql } = situation;
  if (
    observation.now - (observation.memory.streaming.primarySince ?? observation.now) <
    RECONNECTING_MS
  )
    return true;
  return sql === null || wantedGuarantee(situation, sql).awaited === undefined;
}

function synchronize(situation: Situation, sql: SqlFacts): NextAction | null {
  const { observation, cluster } = situation;
  const { sync } = cluster;
  if (observation.settings.synchronousMode === 'off') return switchedOff(situation, sql);
  if (sync === null || sync.unreadable === true || !isOwnSync(sync, observation.name))
    return write(
      situation,
      { leader: observation.name, standbys: [], quorum: 0 },
      'this leader has no synchronous standby yet',
    );
  const wanted = wantedGuarantee(situation, sql);
  const promised = { voters: sync.standbys, quorum: sync.quorum };
  const required = parseRequirement(sql.synchronousStandbyNames);
  if (observation.postgres.doorShut !== true && !isUpheld(required, promised))
    return {
      ...write(
        situation,
        { leader: observation.name, standbys: [], quorum: 0 },
        describeNotUpheld(sql),
      ),
      level: 'warning',
    };
  const { inForce } = observation.memory.streaming;
  const state = { promised, required, inForce: inForce !== null, holders: holders(situation, sql) };
  const first = nextStep(state, wanted);
  if (first.do === 'nothing' && wanted.awaited) return { why: wanted.why, step: null };
  const next = toAction(situation, first, wanted.why);
  if (next !== null && first.do === 'promise') {
    const second = toAction(
      situation,
      nextStep({ ...state, promised: first.next }, wanted),
      wanted.why,
    );
    if (second?.step?.do === 'setSynchronousNames') return { ...next, following: second.step };
  }
  if (next?.step?.do !== 'setSynchronousNames' || !observation.memory.streaming.syncUnsettled)
    return next;
  // A write of `/sync` may still be in flight. Rewriting the key changes its revision, so that write will fail.
  const { leader, standbys, quorum } = sync;
  return write(
    situation,
    { leader, standbys, quorum },
    'the outcome of an earlier write is unknown',
  );
}

/**
 * Whether the server's setting still upholds `/sync`. ALTER SYSTEM, or a Patroni started during a pause, may have
 * changed it. Callers skip this check while the client gate is closed, since no client can commit.
 */
function isUpheld(required: Requirement | null, promised: SyncGuarantee): boolean {
  if (promised.voters.length === 0) return true;
  return (
    required !== null &&
    (upholdsGuarantee(required, promised) || sameRequirement(required, BLOCK_COMMITS))
  );
}

function describeNotUpheld({ synchronousStandbyNames: names }: SqlFacts): string {
  return `commits may not wait for the listed standbys because synchronous_standby_names = '${names}' was set outside Tenure`;
}

function toAction(situation: Situation, next: GuaranteeStep, why: string): NextAction | null {
  switch (next.do) {
    case 'nothing':
      return null;
    case 'wait':
      return {
        why: `waiting for ${next.for.join(', ')} to flush all acknowledged commits`,
        step: null,
      };
    case 'promise': {
      const { voters, quorum } = next.next;
      return write(
        situation,
        { leader: situation.observation.name, standbys: union(voters), quorum },
        why,
      );
    }
    case 'require':
      return names(formatted(situation, next.next), why);
  }
}

function formatted({ observation }: Situation, required: Requirement): string {
  return formatRequirement(required, observation.settings.synchronousMode === 'quorum');
}

function write({ cluster }: Situation, content: SyncContent | null, why: string): NextAction {
  const text =
    content === null
      ? 'removing /sync'
      : `setting the standbys in /sync to ${content.standbys.join(', ') || 'none'}${content.quorum > 0 ? `, quorum ${content.quorum}` : ''}`;
  const modRevision = cluster.sync?.modRevision ?? 0;
  return { why: `${text}: ${why}`, step: { do: 'writeSync', content, modRevision } };
}

function names(text: string, why: string): NextAction {
  return {
    why: `synchronous_standby_names = '${text}': ${why}`,
    step: { do: 'setSynchronousNames', names: text },
  };
}

/** Deletes `/sync` first, and only then restores the user's own synchronous_standby_names. */
function switchedOff(situation: Situation, sql: SqlFacts): NextAction | null {
  if (situation.cluster.sync !== null) return write(situation, null, 'synchronous_mode is off');
  const { userSynchronousStandbyNames: own } = situation.observation.settings;
  const { inForce } = situation.observation.memory.streaming;
  // The value is restored only once, because ALTER SYSTEM may override it.
  if (sql.synchronousStandbyNames === own || inForce?.ofUser === true) return null;
  return {
    why: `synchronous_standby_names = '${own}': synchronous_mode is off`,
    step: { do: 'setSynchronousNames', names: null },
  };
}

/** Standbys that have flushed all that was acknowledged before the present names came into force. */
function holders(situation: Situation, sql: SqlFacts): readonly string[] {
  const { inForce } = situation.observation.memory.streaming;
  const lsn = inForce?.lsn ?? null;
  if (lsn === null) return [];
  return situation.cluster.members
    .filter((member) => (senderOf(situation, sql, member)?.flushLsn ?? -1) >= lsn)
    .map(({ name }) => name);
}

/**
 * Terminates a duplicate or stalled walsender. With two connections of one name, one standby would confirm for two. A
 * stalled or half-open connection holds the slot that the member needs to reconnect.
 */
function terminateSender(situation: Situation, sql: SqlFacts): Decision | null {
  const { observation, cluster } = situation;
  if (observation.settings.synchronousMode === 'off') return null;
  for (const { name } of cluster.members) {
    const found = [...sendersOf(sql, name)].sort((a, b) => (a.startedAt < b.startedAt ? -1 : 1));
    const onOtherSlot = found.find(({ slotName: slot }) => slot !== slotName(name));
    const progress = observation.memory.streaming.standbys[nameKey(name)];
    const stalled =
      isStalled(observation.memory.streaming, name, lookedAt(observation)) &&
      progress !== undefined &&
      lookedAt(observation) - progress.movedAt >= DEAD_SENDER_MS;
    const one =
      found.length > 1
        ? ((observation.settings.useSlots ? onOtherSlot : null) ?? found[0])
        : stalled
          ? found[0]
          : undefined;
    if (one === undefined) continue;
    const what =
      found.length > 1
        ? 'another one has the same application_name'
        : 'the standby has stopped confirming commits';
    return decision(
      observation,
      'sync.end-sender',
      `terminating the walsender of ${name} (process ${one.pid}): ${what}`,
      [{ do: 'endSender', pid: one.pid, startedAt: one.startedAt }],
      SOON_MS,
    );
  }
  return null;
}
