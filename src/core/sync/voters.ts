/** Selects the standbys that `/sync` should list and that commits should wait for. */
import type { Member, SqlFacts } from '../model/model.ts';
import { nameKey } from '../model/names.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import { staysOutOfRace } from '../model/tags.ts';
import type { Situation } from '../situation.ts';
import {
  awaitedWithoutKey,
  brieflyAbsent,
  canConfirm,
  comingBack,
  describeAbsent,
  isUnresponsive,
  isWorthWaitingFor,
} from './absence.ts';
import {
  includesName,
  keeps,
  NO_PROMISE,
  NO_REQUIREMENT,
  NOBODY,
  type Promised,
  parseRequirement,
  type Requirement,
  requirementOf,
  sameRequirement,
  union,
  without,
} from './quorum.ts';
import { mayConfirm, remoteStandbys, senderOf, streamsWithoutOwnSlot } from './standbys.ts';
import { lookedAt, replaysLate } from './streaming.ts';
import {
  confirmsLocally,
  inOtherZone,
  requireOneOf,
  selectAcrossZones,
  selectsByZone,
} from './zones.ts';

export interface Wanted {
  readonly promised: Promised;
  readonly required: Requirement;
  readonly why: string;
  /** Commits wait until one of these members streams. Absent: they wait for no missing standby. */
  readonly awaited?: readonly string[];
}

const namesOf = (members: readonly Pick<Member, 'name'>[]): readonly string[] =>
  members.map(({ name }) => name);

export function wantedGuarantee(s: Situation, sql: SqlFacts): Wanted {
  const { settings } = s.observation;
  const zoned = selectsByZone(settings) ? acrossZones(s, sql) : null;
  if (zoned !== null) return zoned;
  const able = confirming(s, sql);
  if (able.length === 0) return withNobody(s, sql);
  const needed = namesOf(able.slice(0, settings.synchronousNodeCount));
  if (settings.synchronousMode !== 'quorum')
    return guarantee({ voters: needed, quorum: 0 }, s, sql);
  const streaming = union(needed, namesOf(able.filter((one) => reserveRank(s, sql, one) === 0)));
  const enough = needed.length === settings.synchronousNodeCount;
  const voters = enough ? union(streaming, brieflyAbsent(s, sql, able)) : streaming;
  return guarantee({ voters, quorum: voters.length - needed.length }, s, sql);
}

/**
 * 0 for a standby that can be promoted at once. The others are listed in `/sync` only when too few of those stream,
 * lowest rank first: a failover would depend on a member that should not lead, or that cannot vote.
 */
function reserveRank(s: Situation, sql: SqlFacts, member: Member): number {
  const { tags, tenure } = member;
  if (isUnresponsive(s, sql, member) || tenure?.streamObstacle === 'crash-loop') return 3;
  if (staysOutOfRace(tags)) return 2;
  return isHeldBack(tenure?.replay) ? 1 : 0;
}

/** Standbys that can confirm now, best first. */
function confirming(s: Situation, sql: SqlFacts): readonly Member[] {
  const { observation, cluster } = s;
  const named = cluster.sync?.standbys ?? [];
  // Standbys overtake each other all the time, so the one that PostgreSQL already waits for is preferred.
  const asked = parseRequirement(sql.synchronousStandbyNames)?.names ?? [];
  const flushed = (member: Member): number => senderOf(s, sql, member)?.flushLsn ?? 0;
  const late = ({ name }: Member): boolean =>
    replaysLate(observation.memory.streaming, name, lookedAt(observation));
  // Once another standby has released the commits, this one no longer counts as stalled.
  const heldUp = ({ name }: Member): boolean =>
    observation.memory.streaming.standbys[nameKey(name)]?.heldUpCommits === true;
  const bound = observation.settings.maximumLagOnSyncnode;
  const yes = (one: boolean): number => (one ? 1 : 0);
  const connected = cluster.members.filter((member) => canConfirm(s, sql, member));
  const streaming = connected
    .filter(({ state }) => state === 'running')
    .filter((member) => bound <= 0 || (sql.currentLsn ?? 0) - flushed(member) <= bound);
  const current = withoutReplayLag(s, sql, streaming);
  const isRemote = (member: Member): boolean => inOtherZone(member, observation.settings);
  // Lag is no reason to give up the last standby in another zone.
  const needed =
    selectsByZone(observation.settings) && !current.some(isRemote)
      ? connected.filter(isRemote)
      : [];
  return [...current, ...needed].toSorted(
    (a, b) =>
      yes(heldUp(a)) - yes(heldUp(b)) ||
      reserveRank(s, sql, a) - reserveRank(s, sql, b) ||
      b.tags.syncPriority - a.tags.syncPriority ||
      yes(late(a)) - yes(late(b)) ||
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
  const { remoteApply, maximumLagOnSyncnode: bound } = s.observation.settings;
  if (!remoteApply || bound <= 0) return standbys;
  const replayed = (member: Member): number | undefined => senderOf(s, sql, member)?.replayLsn;
  const best = Math.max(...standbys.map((member) => replayed(member) ?? 0));
  return standbys.filter((member) => best - (replayed(member) ?? best) <= bound);
}

/** Null: no standby in another zone streams or is worth waiting for, so the ordinary selection applies. */
function acrossZones(s: Situation, sql: SqlFacts): Wanted | null {
  const { observation, cluster } = s;
  const promised = { voters: cluster.sync?.standbys ?? [], quorum: cluster.sync?.quorum ?? 0 };
  const expected = remoteStandbys(s, promised.voters).filter(
    (member) => isWorthWaitingFor(observation, member) && !streamsWithoutOwnSlot(s, sql, member),
  );
  const able = confirming(s, sql);
  const staying = brieflyAbsent(s, sql, able);
  const absent = cluster.members.filter(({ name }) => staying.includes(name));
  const isReserve = (member: Member): boolean => reserveRank(s, sql, member) > 0;
  const selected = selectAcrossZones(observation.settings, able, absent, isReserve);
  if (selected !== null) return guarantee(selected, s, sql);
  // The zone of a standby whose member key is briefly missing is unknown.
  const awaited = [...expected, ...awaitedWithoutKey(s)];
  const present = parseRequirement(sql.synchronousStandbyNames);
  if (awaited.length === 0 || present === null) return null;
  if (confirmsLocally(present, observation.settings, cluster.members)) return null;
  const required = keeps(present, promised)
    ? present
    : requireOneOf(namesOf(expected), requirementOf(promised));
  const why = `commits wait ${waitLimit(s)} for a standby in another zone: ${describeAbsent(s, sql, awaited)}`;
  return { promised, required, why, awaited: namesOf(awaited) };
}

function waitLimit({ observation }: Situation): string {
  const isSet = observation.settings.standbyTimeoutMs !== undefined;
  return `up to ${isSet ? 'standby_timeout' : 'half of ttl'}`;
}

function guarantee(promised: Promised, s: Situation, sql: SqlFacts): Wanted {
  const before = s.cluster.sync?.standbys ?? [];
  const came = without(promised.voters, before);
  const went = without(before, promised.voters).map((name) => {
    const member = s.cluster.members.find((one) => one.name === name);
    const isLost = member && mayConfirm(s, member) && !canConfirm(s, sql, member);
    return isLost ? describeAbsent(s, sql, [member]) : name;
  });
  const say = (verb: string, list: readonly string[]): readonly string[] =>
    list.length === 0 ? [] : [`${list.join(', ')} ${verb}`];
  const why = [...say('can confirm commits', came), ...say('no longer selected', went)].join(', ');
  return { promised, required: requirementOf(promised), why: why || 'as configured' };
}

function withNobody(s: Situation, sql: SqlFacts): Wanted {
  const { observation, cluster } = s;
  const { synchronousModeStrict: strict } = observation.settings;
  const kept = { voters: cluster.sync?.standbys ?? [], quorum: cluster.sync?.quorum ?? 0 };
  const soon = comingBack(s);
  const eligible = cluster.members.filter((member) => mayConfirm(s, member));
  const listed = (members: readonly Pick<Member, 'name'>[]): string =>
    members.length === 0 ? '' : `: ${describeAbsent(s, sql, members)}`;
  const held = sameRequirement(parseRequirement(sql.synchronousStandbyNames), NOBODY);
  if (!strict && (soon.length === 0 || (kept.voters.length === 0 && !held))) {
    const why = `no standby can confirm commits${listed(eligible)}`;
    return { promised: NO_PROMISE, required: NO_REQUIREMENT, why };
  }
  const awaited = strict ? eligible : soon;
  const why = strict
    ? `commits wait for a standby, because synchronous_mode_strict is on${listed(awaited)}`
    : `commits wait ${waitLimit(s)} for a standby${listed(awaited)}`;
  const waiting = { why, awaited: namesOf(awaited) };
  if (kept.voters.length === 0) return { promised: NO_PROMISE, required: NOBODY, ...waiting };
  return { promised: kept, required: stillRequired(sql, kept, namesOf(soon)), ...waiting };
}

/** More than is promised, as long as whoever is waited for may come: then that one can be promised at once. */
function stillRequired(sql: SqlFacts, kept: Promised, soon: readonly string[]): Requirement {
  const present = parseRequirement(sql.synchronousStandbyNames);
  const awaited = union(kept.voters, soon);
  const stays =
    present !== null && keeps(present, kept) && without(present.names, awaited).length === 0;
  return stays ? present : requirementOf(kept);
}
