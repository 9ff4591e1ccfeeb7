/**
 * The leader's part of synchronous replication (contract 5.15; rules S2, S5; field D36, D37, D40,
 * D43): which standbys have to confirm, and the one next safe step towards it. The arithmetic is in
 * quorum.ts.
 *
 * A standby that is gone or stalled is replaced at once when another streams. The set is emptied
 * only when nobody is left who may come back soon, and in strict mode never.
 */

import { BEFORE_STOP } from '../leader/pending-promotion.ts';
import { upkeep } from '../leader/upkeep.ts';
import { keyless } from '../memory/former-members.ts';
import type { SyncContent } from '../model/cluster.ts';
import type {
  ClusterView,
  Decision,
  Member,
  Observation,
  SqlFacts,
  Step,
  WalSenderFacts,
} from '../model/model.ts';
import { applicationName, nameKey, slotName, syncNameProblem } from '../model/names.ts';
import { decision, type Rule, runningJob, runsAsPrimary, type Situation } from '../situation.ts';
import { doorWhy, opening } from './client-gate.ts';
import { isOwn } from './eligibility.ts';
import {
  formatRequirement,
  type GuaranteeStep,
  includesName,
  keeps,
  NO_PROMISE,
  NO_REQUIREMENT,
  NOBODY,
  nextStep,
  type Promised,
  parseRequirement,
  type Requirement,
  requirementOf,
  sameRequirement,
  union,
  without,
} from './quorum.ts';
import { commitsComeFirst, isStalled, lookedAt } from './streaming.ts';
import { confirmedLsn } from './unconfirmed-commits.ts';
import {
  confirmsLocally,
  inOtherZone,
  requireOneOf,
  selectAcrossZones,
  selectsByZone,
} from './zones.ts';

/** From look to look while standbys have to be watched: PostgreSQL has no event for their end (F1), ms. */
export const WATCH_MS = 250;
/** While a change is on its way and commits may wait for it, ms: after a step of ours, for a standby. */
const SOON_MS = 10;
const WAITING_MS = 50;
/** A connection whose standby has confirmed nothing for so long keeps the standby from coming back, ms. */
const DEAD_SENDER_MS = 5000;

export const synchronizing: readonly Rule[] = [
  { id: 'sync.end-sender', when: leads(endSender) },
  { id: 'sync.write', when: leads((s) => decided(s, 'writeSync')) },
  { id: 'sync.names', when: leads((s) => decided(s, 'setSynchronousNames')) },
  { id: 'lead.door', when: leads(behindDoor) },
];

/** A checkpoint that ends sooner is not worth changing the failover candidates for, ms. */
const LONG_CHECKPOINT_MS = 2000;

/** The checkpoint before a planned stop may take minutes: commits must not wait that long for a dead standby. */
export function whileServing(waiting: Decision, s: Situation): Decision {
  const job = runningJob(s.seen);
  if (job?.phase !== BEFORE_STOP || waiting.steps.length > 0) return waiting;
  for (const rule of s.seen.now - job.startedAt < LONG_CHECKPOINT_MS ? [] : synchronizing) {
    const change = rule.when(s);
    if (change !== null) return change;
  }
  return { ...waiting, wakeInMs: Math.min(waiting.wakeInMs, watchMs(s)) };
}

function leads(rule: (s: Situation, sql: SqlFacts) => Decision | null): Rule['when'] {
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
  const { settings, memory, now } = s.seen;
  const rest = [...upkeep(s), ...opening(s.seen, s.cluster)];
  // Clients of a new primary wait. Later, a step that fails again and again must not keep the rest from being done.
  const first = commitsComeFirst(memory.streaming, settings.synchronousMode, now);
  const all = first ? [...steps, ...rest] : [...rest, ...steps];
  const { why, level } = next;
  return { ...decision(s.seen, rule, why, all, SOON_MS), ...(level && { level }) };
}

/** It runs, and serves nobody yet (field D39). Nothing else waits for that. */
function behindDoor(s: Situation, sql: SqlFacts): Decision | null {
  const { seen, cluster } = s;
  if (seen.postgres.doorShut !== true) return null;
  const steps = opening(seen, cluster);
  const opens = steps.length > 0;
  const why = doorWhy(seen, sql, opens);
  const shutMs = watchMs(s, confirmedLsn(sql) === null ? null : why);
  const wakeInMs = opens ? SOON_MS : shutMs;
  return decision(seen, 'lead.door', why, [...upkeep(s), ...steps], wakeInMs);
}

/** What the leader waits for before synchronous replication is as configured; null: nothing. */
export function waitsFor(s: Situation): string | null {
  if (s.seen.settings.synchronousMode === 'off' || s.sql === null) return null;
  const next = synchronize(s, s.sql);
  return next?.step === null ? next.why : null;
}

/** How long a leader may look away, ms. `waiting`: see {@link waitsFor}. */
export function watchMs({ seen }: Situation, waiting: string | null = null): number {
  const { synchronousMode, loopWaitMs } = seen.settings;
  if (synchronousMode === 'off') return loopWaitMs;
  return Math.min(loopWaitMs, waiting === null ? WATCH_MS : WAITING_MS);
}

function synchronize(s: Situation, sql: SqlFacts): Next | null {
  const { seen, cluster } = s;
  const { sync } = cluster;
  if (seen.settings.synchronousMode === 'off') return switchedOff(s, sql);
  if (sync === null || sync.unreadable === true || !isOwn(sync, seen.name))
    return write(
      s,
      { leader: seen.name, standbys: [], quorum: 0 },
      'this leader has no synchronous standby yet',
    );
  const wanted = wantedGuarantee(s, sql);
  const promised = { voters: sync.standbys, quorum: sync.quorum };
  const required = parseRequirement(sql.synchronousStandbyNames);
  if (seen.postgres.doorShut !== true && !isKept(required, promised))
    return {
      ...write(s, { leader: seen.name, standbys: [], quorum: 0 }, notKept(sql)),
      level: 'warning',
    };
  const { inForce } = seen.memory.streaming;
  const state = { promised, required, inForce: inForce !== null, holders: holders(s, sql) };
  const first = nextStep(state, wanted);
  if (first.do === 'nothing' && wanted.waiting) return { why: wanted.why, step: null };
  const next = carriedOut(s, first, wanted.why);
  if (next !== null && first.do === 'promise') {
    const second = carriedOut(s, nextStep({ ...state, promised: first.next }, wanted), wanted.why);
    if (second?.step?.do === 'setSynchronousNames') return { ...next, following: second.step };
  }
  if (next?.step?.do !== 'setSynchronousNames' || !seen.memory.streaming.syncUnsettled) return next;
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
      return write(s, { leader: s.seen.name, standbys: union(voters), quorum }, why);
    }
    case 'require':
      return names(formatted(s, next.next), why);
  }
}

function formatted({ seen }: Situation, required: Requirement): string {
  return formatRequirement(required, seen.settings.synchronousMode === 'quorum');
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
  const { userSynchronousStandbyNames: own } = s.seen.settings;
  const { inForce } = s.seen.memory.streaming;
  // Once: an ALTER SYSTEM may stand above it.
  if (sql.synchronousStandbyNames === own || inForce?.ofUser === true) return null;
  return {
    why: `synchronous_standby_names = '${own}': synchronous_mode is off`,
    step: { do: 'setSynchronousNames', names: null },
  };
}

/** Standbys that have flushed all that was acknowledged before the present names came into force. */
function holders(s: Situation, sql: SqlFacts): readonly string[] {
  const { inForce } = s.seen.memory.streaming;
  const lsn = inForce?.lsn ?? null;
  if (lsn === null) return [];
  return s.cluster.members
    .filter((member) => (senderOf(s, sql, member)?.flushLsn ?? -1) >= lsn)
    .map(({ name }) => name);
}

/** The one connection of a member that counts: streaming, on the member's own slot. */
function senderOf(s: Situation, sql: SqlFacts, member: Member): WalSenderFacts | null {
  const found = sendersOf(sql, member.name).filter(({ state }) => state === 'streaming');
  if (!s.seen.settings.useSlots) return found.length === 1 ? (found[0] ?? null) : null;
  return found.find((sender) => sender.slotName === slotName(member.name)) ?? null;
}

/** pg_basebackup confirms nothing, so it is none of them. */
function sendersOf(sql: SqlFacts, name: string): readonly WalSenderFacts[] {
  return sql.walSenders.filter(
    (sender) => sender.flushLsn !== null && includesName([sender.applicationName], name),
  );
}

/** As far as its name, its tags and its lease go. */
export function mayConfirm(s: Situation, member: Member): boolean {
  const { tags, name, leaseId } = member;
  if (name === s.seen.name || leaseId === null || tags.nostream) return false;
  if (nameProblem(member, s.cluster) !== null) return false;
  return !tags.nosync && tags.syncPriority > 0;
}

function nameProblem({ name, tenure }: Member, { members }: ClusterView): string | null {
  // Tenure connects under a shortened name; Patroni does not.
  if (tenure === null && applicationName(name) !== name)
    return 'PostgreSQL keeps only 63 ASCII characters of an application_name';
  const key = nameKey(name);
  const twin = members.find((other) => other.name !== name && nameKey(other.name) === key);
  return twin ? `PostgreSQL cannot tell it from "${twin.name}"` : syncNameProblem(name);
}

/** For the leader's log. */
export function syncNameWarnings(seen: Observation, cluster: ClusterView): readonly string[] {
  if (seen.settings.synchronousMode === 'off' || cluster.leader?.name !== seen.name) return [];
  return cluster.members.flatMap((member) => {
    const problem = nameProblem(member, cluster);
    if (problem === null) return [];
    return `member "${member.name}" is never chosen as a synchronous standby: ${problem}; rename it`;
  });
}

/** Standbys that can confirm now, best first (contract 5.15). */
function confirming(s: Situation, sql: SqlFacts): readonly Member[] {
  const { seen, cluster } = s;
  const named = cluster.sync?.standbys ?? [];
  // Of two that stream side by side now one is ahead, now the other: whoever is asked already is soon named.
  const asked = parseRequirement(sql.synchronousStandbyNames)?.names ?? [];
  const flushed = (member: Member): number => senderOf(s, sql, member)?.flushLsn ?? 0;
  const bound = seen.settings.maximumLagOnSyncnode;
  const yes = (one: boolean): number => (one ? 1 : 0);
  const connected = cluster.members
    .filter((member) => mayConfirm(s, member))
    .filter((member) => senderOf(s, sql, member) !== null)
    .filter(({ name }) => !isStalled(seen.memory.streaming, name, lookedAt(seen)));
  const streaming = connected
    .filter(({ state }) => state === 'running')
    .filter((member) => bound <= 0 || (sql.currentLsn ?? 0) - flushed(member) <= bound);
  const current = withoutReplayLag(s, sql, streaming);
  const isRemote = (member: Member): boolean => inOtherZone(member, seen.settings);
  // Lag is no reason to give up the last standby in another zone.
  const needed =
    selectsByZone(seen.settings) && !current.some(isRemote) ? connected.filter(isRemote) : [];
  return [...current, ...needed].toSorted(
    (a, b) =>
      yes(a.tags.nofailover) - yes(b.tags.nofailover) ||
      b.tags.syncPriority - a.tags.syncPriority ||
      yes(includesName(named, b.name)) - yes(includesName(named, a.name)) ||
      yes(includesName(asked, b.name)) - yes(includesName(asked, a.name)) ||
      flushed(b) - flushed(a) ||
      (a.name < b.name ? -1 : 1),
  );
}

/**
 * With remote_apply a standby that flushes but does not replay blocks commits. The lag is measured from the
 * best standby, so that a bulk load, which all replay late, leaves the selection as it is.
 */
function withoutReplayLag(
  s: Situation,
  sql: SqlFacts,
  standbys: readonly Member[],
): readonly Member[] {
  const { remoteApply, maximumLagOnSyncnode: bound } = s.seen.settings;
  if (!remoteApply || bound <= 0) return standbys;
  const replayed = (member: Member): number | undefined => senderOf(s, sql, member)?.replayLsn;
  const best = Math.max(...standbys.map((member) => replayed(member) ?? 0));
  return standbys.filter((member) => best - (replayed(member) ?? best) <= bound);
}

/** Alive, and not away for long: nobody is given up who may confirm again in a moment. */
function comingBack(s: Situation): readonly Pick<Member, 'name'>[] {
  const { seen, cluster } = s;
  const away = cluster.members.filter(
    (member) => mayConfirm(s, member) && member.state !== 'stopped' && isRecent(seen, member),
  );
  return [...away, ...keyless(seen, cluster)];
}

/** The member last streamed, or this server became the primary, less than half a ttl ago. */
function isRecent(seen: Observation, { name }: Member): boolean {
  const { streaming } = seen.memory;
  const at = lookedAt(seen);
  const last = streaming.standbys[nameKey(name)]?.streamingAt;
  return at - Math.max(last ?? 0, streaming.primarySince ?? seen.now) < seen.settings.ttlMs / 2;
}

/**
 * Members in another zone that should stream from this one. Those in `named` count even while they are stopped, as
 * the old primary is right after a switchover.
 */
export function remoteStandbys(s: Situation, named: readonly string[]): readonly Member[] {
  const { seen, cluster } = s;
  if (!selectsByZone(seen.settings)) return [];
  const running = cluster.members.filter(({ state }) => state === 'running');
  const cascades = ({ name: own, tags }: Member): boolean =>
    running.some(({ name }) => name === tags.replicatefrom && name !== seen.name && name !== own);
  return cluster.members
    .filter((member) => mayConfirm(s, member) && inOtherZone(member, seen.settings))
    .filter((one) => includesName(named, one.name) || (running.includes(one) && !cascades(one)));
}

interface Wanted {
  readonly promised: Promised;
  readonly required: Requirement;
  readonly why: string;
  /** `why` is reported even if nothing has to change. */
  readonly waiting?: true;
}

function wantedGuarantee(s: Situation, sql: SqlFacts): Wanted {
  const { settings } = s.seen;
  const zoned = selectsByZone(settings) ? acrossZones(s, sql) : null;
  if (zoned !== null) return zoned;
  const able = confirming(s, sql).map(({ name }) => name);
  if (able.length === 0) return withNobody(s, sql);
  if (settings.synchronousMode !== 'quorum') {
    const voters = able.slice(0, settings.synchronousNodeCount);
    return guarantee({ voters, quorum: 0 }, s);
  }
  // Whoever is away for a moment stays as long as nobody waits for it.
  const absent = comingBack(s).filter(({ name }) =>
    includesName(s.cluster.sync?.standbys ?? [], name),
  );
  const patient = union(
    able,
    absent.map(({ name }) => name),
  );
  const enough = able.length >= Math.min(settings.synchronousNodeCount, patient.length);
  const voters = enough ? patient : able;
  const count = Math.min(settings.synchronousNodeCount, voters.length);
  return guarantee({ voters, quorum: voters.length - count }, s);
}

/** Null: no standby in another zone streams or is worth waiting for, so the ordinary selection applies. */
function acrossZones(s: Situation, sql: SqlFacts): Wanted | null {
  const { seen, cluster } = s;
  const promised = { voters: cluster.sync?.standbys ?? [], quorum: cluster.sync?.quorum ?? 0 };
  const expected = remoteStandbys(s, promised.voters).filter(
    (member) => isRecent(seen, member) && !streamsWithoutOwnSlot(s, sql, member),
  );
  const absent = expected.filter(({ name }) => includesName(promised.voters, name));
  const selected = selectAcrossZones(seen.settings, confirming(s, sql), absent);
  if (selected !== null) return guarantee(selected, s);
  // The zone of a standby whose member key is briefly missing is unknown.
  const awaited = [...expected, ...keyless(seen, cluster)].map(({ name }) => name);
  const present = parseRequirement(sql.synchronousStandbyNames);
  if (awaited.length === 0 || present === null) return null;
  if (confirmsLocally(present, seen.settings, cluster.members)) return null;
  const remote = expected.map(({ name }) => name);
  const required = keeps(present, promised)
    ? present
    : requireOneOf(remote, requirementOf(promised));
  const why = `waiting up to half of ttl for a standby in another zone (${awaited.join(', ')})`;
  return { promised, required, why, waiting: true };
}

/** Such a member is never selected, and waiting for it would never time out. */
function streamsWithoutOwnSlot(s: Situation, sql: SqlFacts, member: Member): boolean {
  const streams = sendersOf(sql, member.name).some(({ state }) => state === 'streaming');
  return streams && senderOf(s, sql, member) === null;
}

function guarantee(promised: Promised, { cluster }: Situation): Wanted {
  const before = cluster.sync?.standbys ?? [];
  const came = without(promised.voters, before);
  const went = without(before, promised.voters);
  const say = (verb: string, list: readonly string[]): readonly string[] =>
    list.length === 0 ? [] : [`${list.join(', ')} ${verb}`];
  const why = [...say('can confirm commits', came), ...say('no longer selected', went)].join(', ');
  return { promised, required: requirementOf(promised), why: why || 'as configured' };
}

function withNobody(s: Situation, sql: SqlFacts): Wanted {
  const { seen, cluster } = s;
  const { synchronousModeStrict: strict } = seen.settings;
  const kept = { voters: cluster.sync?.standbys ?? [], quorum: cluster.sync?.quorum ?? 0 };
  const soon = comingBack(s).map(({ name }) => name);
  const why = strict
    ? 'no standby can confirm commits, and synchronous_mode_strict is on'
    : `no standby can confirm commits${soon.length > 0 ? `, ${soon.join(', ')} may come back` : ''}`;
  if (kept.voters.length > 0 && (strict || soon.length > 0))
    return { promised: kept, required: stillRequired(sql, kept, soon), why };
  if (strict) return { promised: NO_PROMISE, required: NOBODY, why };
  const held =
    soon.length > 0 && sameRequirement(parseRequirement(sql.synchronousStandbyNames), NOBODY);
  return { promised: NO_PROMISE, required: held ? NOBODY : NO_REQUIREMENT, why };
}

/** More than is promised, as long as whoever is waited for may come: then that one can be promised at once. */
function stillRequired(sql: SqlFacts, kept: Promised, soon: readonly string[]): Requirement {
  const present = parseRequirement(sql.synchronousStandbyNames);
  const awaited = union(kept.voters, soon);
  const stays =
    present !== null && keeps(present, kept) && without(present.names, awaited).length === 0;
  return stays ? present : requirementOf(kept);
}

/**
 * One connection counts per name: with two of one name one standby would confirm for two. And one
 * that is stalled, or half open, keeps the member's slot from its next connection (protocol S5).
 */
function endSender(s: Situation, sql: SqlFacts): Decision | null {
  const { seen, cluster } = s;
  if (seen.settings.synchronousMode === 'off') return null;
  for (const { name } of cluster.members) {
    const found = [...sendersOf(sql, name)].sort((a, b) => (a.startedAt < b.startedAt ? -1 : 1));
    const strange = found.find(({ slotName: slot }) => slot !== slotName(name));
    const progress = seen.memory.streaming.standbys[nameKey(name)];
    const stalled =
      isStalled(seen.memory.streaming, name, lookedAt(seen)) &&
      progress !== undefined &&
      lookedAt(seen) - progress.movedAt >= DEAD_SENDER_MS;
    const one =
      found.length > 1
        ? ((seen.settings.useSlots ? strange : null) ?? found[0])
        : stalled
          ? found[0]
          : undefined;
    if (one === undefined) continue;
    const what =
      found.length > 1
        ? 'another one has the same application_name'
        : 'the standby has stopped confirming commits';
    return decision(
      seen,
      'sync.end-sender',
      `terminating the walsender of ${name} (process ${one.pid}): ${what}`,
      [{ do: 'endSender', pid: one.pid, startedAt: one.startedAt }],
      SOON_MS,
    );
  }
  return null;
}
