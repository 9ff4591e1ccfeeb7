/**
 * The leader's rules for synchronous replication (rules S2, S5; field D36, D37, D40, D43): the next safe step
 * towards the standbys that voters.ts selects. The arithmetic is in quorum.ts.
 *
 * A standby that is gone or stalled is replaced at once when another streams. `/sync` is emptied only when no
 * standby may return soon, and never in strict mode.
 */

import { upkeep } from '../leader/upkeep.ts';
import type { SyncContent } from '../model/cluster.ts';
import type { Decision, SqlFacts, Step } from '../model/model.ts';
import { nameKey, slotName } from '../model/names.ts';
import { decision, type Rule, runningJob, runsAsPrimary, type Situation } from '../situation.ts';
import { waitLeftMs } from './absence.ts';
import { doorWhy, opening } from './client-gate.ts';
import { isOwn } from './eligibility.ts';
import {
  formatRequirement,
  type GuaranteeStep,
  keeps,
  NOBODY,
  nextStep,
  type Promised,
  parseRequirement,
  type Requirement,
  sameRequirement,
  union,
} from './quorum.ts';
import { senderOf, sendersOf } from './standbys.ts';
import { commitsComeFirst, isStalled, lookedAt } from './streaming.ts';
import { confirmedLsn } from './unconfirmed-commits.ts';
import { wantedGuarantee } from './voters.ts';

/** From look to look while standbys have to be watched: PostgreSQL has no event for their end (F1), ms. */
export const WATCH_MS = 250;
/** While a change is on its way and commits may wait for it, ms: after a step of ours, for a standby. */
const SOON_MS = 10;
const WAITING_MS = 50;
/** A connection whose standby has confirmed nothing for so long keeps the standby from coming back, ms. */
const DEAD_SENDER_MS = 5000;
/** After a promotion, standbys are expected to connect within this time. */
const RECONNECTING_MS = 3000;
/** Commits that wait this long for a missing standby are logged as a warning. */
const LONG_WAIT_MS = 1000;

export const synchronizing: readonly Rule[] = [
  leads(endSender),
  leads((s) => decided(s, 'writeSync')),
  leads((s) => decided(s, 'setSynchronousNames')),
  leads(behindDoor),
];

/** A checkpoint that ends sooner is not worth changing the failover candidates for, ms. */
const LONG_CHECKPOINT_MS = 2000;

/** The checkpoint before a planned stop may take minutes: commits must not wait that long for a dead standby. */
export function whileServing(waiting: Decision, s: Situation): Decision {
  const job = runningJob(s.observation);
  if (job?.stage !== 'before-stop' || waiting.steps.length > 0) return waiting;
  for (const rule of s.observation.now - job.startedAt < LONG_CHECKPOINT_MS ? [] : synchronizing) {
    const change = rule(s);
    if (change !== null) return change;
  }
  return { ...waiting, wakeInMs: Math.min(waiting.wakeInMs, watchMs(s)) };
}

/** Adds the missing standbys that commits wait for, which the leader publishes, and the end of that wait. */
export function withAwaited(decided: Decision, s: Situation): Decision {
  const { observation, sql } = s;
  if (
    observation.settings.synchronousMode === 'off' ||
    !s.ours ||
    !runsAsPrimary(s) ||
    sql === null
  )
    return decided;
  const { awaited } = wantedGuarantee(s, sql);
  if (awaited === undefined) return decided;
  const { waitingSince } = observation.memory.streaming;
  const isLong =
    decided.rule === 'lead.steady' &&
    observation.now - (waitingSince ?? observation.now) >= LONG_WAIT_MS;
  const deadlines = awaited.map((name) => waitLeftMs(observation, { name })).filter((ms) => ms > 0);
  const wakeInMs = Math.min(decided.wakeInMs, ...deadlines);
  return { ...decided, awaited, wakeInMs, ...(isLong && { level: 'warning' }) };
}

function leads(rule: (s: Situation, sql: SqlFacts) => Decision | null): Rule {
  return (s) =>
    s.ours && s.mayWrite && runsAsPrimary(s) && s.sql !== null ? rule(s, s.sql) : null;
}

interface Next {
  readonly why: string;
  readonly step: Step | null;
  /** Safe as soon as `step` is done; then commits need not wait for another look. */
  readonly following?: Step;
  readonly level?: 'warning';
}

function decided(s: Situation, kind: Step['do']): Decision | null {
  const next = s.sql === null ? null : synchronize(s, s.sql);
  if (next === null || next.step?.do !== kind) return null;
  const rule = kind === 'writeSync' ? 'sync.write' : 'sync.names';
  const steps = [next.step, ...(next.following === undefined ? [] : [next.following])];
  const { settings, memory, now } = s.observation;
  const rest = [...upkeep(s), ...opening(s.observation, s.cluster)];
  // Clients of a new primary wait. Later, a step that fails again and again must not keep the rest from being done.
  const first = commitsComeFirst(memory.streaming, settings.synchronousMode, now);
  const all = first ? [...steps, ...rest] : [...rest, ...steps];
  const { why, level } = next;
  return { ...decision(s.observation, rule, why, all, SOON_MS), ...(level && { level }) };
}

/** It runs, and serves nobody yet (field D39). Nothing else waits for that. */
function behindDoor(s: Situation, sql: SqlFacts): Decision | null {
  const { observation, cluster } = s;
  if (observation.postgres.doorShut !== true) return null;
  const steps = opening(observation, cluster);
  const opens = steps.length > 0;
  const why = doorWhy(observation, sql, opens);
  const shutMs = watchMs(s, confirmedLsn(sql) === null ? null : why);
  const wakeInMs = opens ? SOON_MS : shutMs;
  return decision(observation, 'lead.door', why, [...upkeep(s), ...steps], wakeInMs);
}

/** What the leader waits for before synchronous replication is as configured; null: nothing. */
export function waitsFor(s: Situation): string | null {
  if (s.observation.settings.synchronousMode === 'off' || s.sql === null) return null;
  const next = synchronize(s, s.sql);
  return next?.step === null ? next.why : null;
}

/** How long a leader may look away, ms. `waiting`: see {@link waitsFor}. */
export function watchMs(s: Situation, waiting: string | null = null): number {
  const { synchronousMode, loopWaitMs } = s.observation.settings;
  if (synchronousMode === 'off') return loopWaitMs;
  return Math.min(loopWaitMs, waiting !== null && endsSoon(s) ? WAITING_MS : WATCH_MS);
}

function endsSoon(s: Situation): boolean {
  const { observation, sql } = s;
  if (
    observation.now - (observation.memory.streaming.primarySince ?? observation.now) <
    RECONNECTING_MS
  )
    return true;
  return sql === null || wantedGuarantee(s, sql).awaited === undefined;
}

function synchronize(s: Situation, sql: SqlFacts): Next | null {
  const { observation, cluster } = s;
  const { sync } = cluster;
  if (observation.settings.synchronousMode === 'off') return switchedOff(s, sql);
  if (sync === null || sync.unreadable === true || !isOwn(sync, observation.name))
    return write(
      s,
      { leader: observation.name, standbys: [], quorum: 0 },
      'this leader has no synchronous standby yet',
    );
  const wanted = wantedGuarantee(s, sql);
  const promised = { voters: sync.standbys, quorum: sync.quorum };
  const required = parseRequirement(sql.synchronousStandbyNames);
  if (observation.postgres.doorShut !== true && !isKept(required, promised))
    return {
      ...write(s, { leader: observation.name, standbys: [], quorum: 0 }, notKept(sql)),
      level: 'warning',
    };
  const { inForce } = observation.memory.streaming;
  const state = { promised, required, inForce: inForce !== null, holders: holders(s, sql) };
  const first = nextStep(state, wanted);
  if (first.do === 'nothing' && wanted.awaited) return { why: wanted.why, step: null };
  const next = carriedOut(s, first, wanted.why);
  if (next !== null && first.do === 'promise') {
    const second = carriedOut(s, nextStep({ ...state, promised: first.next }, wanted), wanted.why);
    if (second?.step?.do === 'setSynchronousNames') return { ...next, following: second.step };
  }
  if (next?.step?.do !== 'setSynchronousNames' || !observation.memory.streaming.syncUnsettled)
    return next;
  // It would take effect on a revision that is gone then.
  const { leader, standbys, quorum } = sync;
  return write(s, { leader, standbys, quorum }, 'the outcome of an earlier write is unknown');
}

/**
 * Somebody else may set the names, with ALTER SYSTEM, say, or a Patroni that was started again in pause: then commits do
 * without those whom `/sync` names. Behind the door there are none.
 */
function isKept(required: Requirement | null, promised: Promised): boolean {
  if (promised.voters.length === 0) return true;
  return required !== null && (keeps(required, promised) || sameRequirement(required, NOBODY));
}

function notKept({ synchronousStandbyNames: names }: SqlFacts): string {
  return `commits may not wait for the listed standbys because synchronous_standby_names = '${names}' was set outside Tenure`;
}

function carriedOut(s: Situation, next: GuaranteeStep, why: string): Next | null {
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
      return write(s, { leader: s.observation.name, standbys: union(voters), quorum }, why);
    }
    case 'require':
      return names(formatted(s, next.next), why);
  }
}

function formatted({ observation }: Situation, required: Requirement): string {
  return formatRequirement(required, observation.settings.synchronousMode === 'quorum');
}

function write({ cluster }: Situation, content: SyncContent | null, why: string): Next {
  const text =
    content === null
      ? 'removing /sync'
      : `setting the standbys in /sync to ${content.standbys.join(', ') || 'none'}${content.quorum > 0 ? `, quorum ${content.quorum}` : ''}`;
  const modRevision = cluster.sync?.modRevision ?? 0;
  return { why: `${text}: ${why}`, step: { do: 'writeSync', content, modRevision } };
}

function names(text: string, why: string): Next {
  return {
    why: `synchronous_standby_names = '${text}': ${why}`,
    step: { do: 'setSynchronousNames', names: text },
  };
}

/** The promise is withdrawn before what keeps it; then the user's own setting applies (contract 5.15). */
function switchedOff(s: Situation, sql: SqlFacts): Next | null {
  if (s.cluster.sync !== null) return write(s, null, 'synchronous_mode is off');
  const { userSynchronousStandbyNames: own } = s.observation.settings;
  const { inForce } = s.observation.memory.streaming;
  // Once: an ALTER SYSTEM may stand above it.
  if (sql.synchronousStandbyNames === own || inForce?.ofUser === true) return null;
  return {
    why: `synchronous_standby_names = '${own}': synchronous_mode is off`,
    step: { do: 'setSynchronousNames', names: null },
  };
}

/** Standbys that have flushed all that was acknowledged before the present names came into force. */
function holders(s: Situation, sql: SqlFacts): readonly string[] {
  const { inForce } = s.observation.memory.streaming;
  const lsn = inForce?.lsn ?? null;
  if (lsn === null) return [];
  return s.cluster.members
    .filter((member) => (senderOf(s, sql, member)?.flushLsn ?? -1) >= lsn)
    .map(({ name }) => name);
}

/**
 * One connection counts per name: with two of one name one standby would confirm for two. And one
 * that is stalled, or half open, keeps the member's slot from its next connection (protocol S5).
 */
function endSender(s: Situation, sql: SqlFacts): Decision | null {
  const { observation, cluster } = s;
  if (observation.settings.synchronousMode === 'off') return null;
  for (const { name } of cluster.members) {
    const found = [...sendersOf(sql, name)].sort((a, b) => (a.startedAt < b.startedAt ? -1 : 1));
    const strange = found.find(({ slotName: slot }) => slot !== slotName(name));
    const progress = observation.memory.streaming.standbys[nameKey(name)];
    const stalled =
      isStalled(observation.memory.streaming, name, lookedAt(observation)) &&
      progress !== undefined &&
      lookedAt(observation) - progress.movedAt >= DEAD_SENDER_MS;
    const one =
      found.length > 1
        ? ((observation.settings.useSlots ? strange : null) ?? found[0])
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
