/**
 * Selects the voters: the standbys that `/sync` should list and that commits should wait for.
 *
 * 1. `rankedStandbys` orders the standbys that can confirm commits now.
 * 2. Priority mode takes the first synchronous_node_count. Quorum mode adds all that can be promoted at once, and
 * briefly keeps absent voters. With synchronous_cross_zone, `acrossZones` is tried first.
 * 3. If no standby can confirm, `/sync` stays as it is and commits wait while one may return soon, or without limit in
 * strict mode. Otherwise `/sync` is emptied.
 *
 * Invariant: the wanted requirement upholds the wanted guarantee. The result is only a target; quorum.ts orders the
 * steps that reach it.
 */

import { mayLead } from '../election/candidacy.ts';
import { sortsDifferently } from '../model/collations.ts';
import { isDamaged } from '../model/damage.ts';
import type { Member, SqlFacts } from '../model/model.ts';
import { nameKey, namesOf } from '../model/names.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import type { Situation } from '../situation.ts';
import {
  awaitedWithoutKey,
  brieflyAbsent,
  canConfirm,
  describeAbsent,
  expectedStandbys,
  getsHangTimeout,
  isUnresponsive,
  isWorthWaitingFor,
} from './absence.ts';
import {
  BLOCK_COMMITS,
  includesName,
  NO_GUARANTEE,
  NO_REQUIREMENT,
  parseRequirement,
  type Requirement,
  requirementOf,
  type SyncGuarantee,
  sameRequirement,
  union,
  upholdsGuarantee,
  without,
} from './quorum.ts';
import { type FlushLag, isSlow, isVerySlow } from './slow-standbys.ts';
import { mayConfirm, remoteStandbys, senderOf, streamsWithoutOwnSlot } from './standbys.ts';
import { lookedAt, replaysLate } from './streaming.ts';
import {
  confirmsLocally,
  inOtherZone,
  requireOneOf,
  selectAcrossZones,
  selectsByZone,
} from './zones.ts';

export interface WantedGuarantee {
  readonly promised: SyncGuarantee;
  readonly required: Requirement;
  readonly why: string;
  /** Commits wait until one of these members streams. Absent: they wait for no missing standby. */
  readonly awaited?: readonly string[];
}

export function wantedGuarantee(situation: Situation, sql: SqlFacts): WantedGuarantee {
  const { settings } = situation.observation;
  const zoned = selectsByZone(settings) ? acrossZones(situation, sql) : null;
  if (zoned !== null) return zoned;
  const able = rankedStandbys(situation, sql);
  if (able.length === 0) return withoutStandbys(situation, sql);
  const needed = namesOf(able.slice(0, settings.synchronousNodeCount));
  if (settings.synchronousMode !== 'quorum')
    return guarantee({ voters: needed, quorum: 0 }, situation, sql);
  const streaming = union(
    needed,
    namesOf(able.filter((one) => reserveRank(situation, sql, one) === 0)),
  );
  const enough = needed.length === settings.synchronousNodeCount;
  const voters = enough ? union(streaming, brieflyAbsent(situation, sql, able)) : streaming;
  return guarantee({ voters, quorum: voters.length - needed.length }, situation, sql);
}

/**
 * 0 for a standby that can be promoted at once. The others are listed in `/sync` only when too few of those stream,
 * lowest rank first: a failover would depend on a member that should not lead, or that cannot vote.
 */
function reserveRank(situation: Situation, sql: SqlFacts, member: Member): number {
  const { tenure } = member;
  if (isUnresponsive(situation, sql, member) || tenure?.streamObstacle === 'crash-loop') return 3;
  if (!mayLead(member)) return 2;
  return isHeldBack(tenure?.replay) ? 1 : 0;
}

function lagOf({ observation }: Situation, { name }: Pick<Member, 'name'>): FlushLag | undefined {
  return observation.memory.streaming.standbys[nameKey(name)]?.flushLag;
}

/** Standbys that can confirm now, best first. */
function rankedStandbys(situation: Situation, sql: SqlFacts): readonly Member[] {
  const { observation, cluster } = situation;
  const named = cluster.sync?.standbys ?? [];
  // Standbys overtake each other all the time, so the one that PostgreSQL already waits for is preferred.
  const requiredNames = parseRequirement(sql.synchronousStandbyNames)?.names ?? [];
  const flushed = (member: Member): number => senderOf(situation, sql, member)?.flushLsn ?? 0;
  const late = ({ name }: Member): boolean =>
    replaysLate(observation.memory.streaming, name, lookedAt(observation));
  // Once another standby has released the commits, this one no longer counts as stalled.
  const heldUp = ({ name }: Member): boolean =>
    observation.memory.streaming.standbys[nameKey(name)]?.heldUpCommits === true;
  const bound = observation.settings.maximumLagOnSyncnode;
  const rank = (one: boolean): number => (one ? 1 : 0);
  const connected = cluster.members.filter((member) => canConfirm(situation, sql, member));
  const streaming = connected
    .filter(({ state }) => state === 'running')
    .filter((member) => bound <= 0 || (sql.currentLsn ?? 0) - flushed(member) <= bound);
  const current = withoutReplayLag(situation, sql, streaming);
  const isRemote = (member: Member): boolean => inOtherZone(member, observation.settings);
  // Lag is no reason to give up the last standby in another zone.
  const needed =
    selectsByZone(observation.settings) && !current.some(isRemote)
      ? connected.filter(isRemote)
      : [];
  return [...current, ...needed].toSorted(
    (a, b) =>
      rank(heldUp(a)) - rank(heldUp(b)) ||
      rank(isVerySlow(lagOf(situation, a))) - rank(isVerySlow(lagOf(situation, b))) ||
      reserveRank(situation, sql, a) - reserveRank(situation, sql, b) ||
      // Its WAL is as good as any, but a failover should find a sound member in /sync.
      rank(isDamaged(a)) - rank(isDamaged(b)) ||
      b.tags.syncPriority - a.tags.syncPriority ||
      rank(isSlow(lagOf(situation, a))) - rank(isSlow(lagOf(situation, b))) ||
      // It stays eligible, because a switchover needs a synchronous standby.
      rank(sortsDifferently(a)) - rank(sortsDifferently(b)) ||
      rank(late(a)) - rank(late(b)) ||
      rank(includesName(named, b.name)) - rank(includesName(named, a.name)) ||
      rank(includesName(requiredNames, b.name)) - rank(includesName(requiredNames, a.name)) ||
      flushed(b) - flushed(a) ||
      (a.name < b.name ? -1 : 1),
  );
}

/**
 * With remote_apply a standby that flushes but does not replay blocks commits. The lag is measured from the
 * best standby, so that a bulk load, which all replay late, leaves the selection as it is.
 */
function withoutReplayLag(
  situation: Situation,
  sql: SqlFacts,
  standbys: readonly Member[],
): readonly Member[] {
  const { remoteApply, maximumLagOnSyncnode: bound } = situation.observation.settings;
  if (!remoteApply || bound <= 0) return standbys;
  const replayed = (member: Member): number | undefined =>
    senderOf(situation, sql, member)?.replayLsn;
  const best = Math.max(...standbys.map((member) => replayed(member) ?? 0));
  return standbys.filter((member) => best - (replayed(member) ?? best) <= bound);
}

/** Returns null if no standby in another zone streams or is worth waiting for. The ordinary selection then applies. */
function acrossZones(situation: Situation, sql: SqlFacts): WantedGuarantee | null {
  const { observation, cluster } = situation;
  const promised = { voters: cluster.sync?.standbys ?? [], quorum: cluster.sync?.quorum ?? 0 };
  const expected = remoteStandbys(situation, promised.voters).filter(
    (member) =>
      isWorthWaitingFor(observation, member) && !streamsWithoutOwnSlot(situation, sql, member),
  );
  const able = rankedStandbys(situation, sql);
  const staying = brieflyAbsent(situation, sql, able);
  const absent = cluster.members.filter(({ name }) => staying.includes(name));
  const isReserve = (member: Member): boolean => reserveRank(situation, sql, member) > 0;
  const selected = selectAcrossZones(observation.settings, able, absent, isReserve);
  if (selected !== null) return guarantee(selected, situation, sql);
  // The zone of a standby whose member key is briefly missing is unknown.
  const awaited = [...expected, ...awaitedWithoutKey(situation)];
  const present = parseRequirement(sql.synchronousStandbyNames);
  if (awaited.length === 0 || present === null) return null;
  if (confirmsLocally(present, observation.settings, cluster.members)) return null;
  const required = upholdsGuarantee(present, promised)
    ? present
    : requireOneOf(namesOf(expected), requirementOf(promised));
  const why = `commits wait ${waitLimit(situation, awaited)} for a standby in another zone: ${describeAbsent(situation, sql, awaited)}`;
  return { promised, required, why, awaited: namesOf(awaited) };
}

function waitLimit({ observation }: Situation, awaited: readonly Pick<Member, 'name'>[]): string {
  if (awaited.some((member) => getsHangTimeout(observation, member))) return 'up to hang_timeout';
  const isSet = observation.settings.standbyTimeoutMs !== undefined;
  return `up to ${isSet ? 'standby_timeout' : 'half of ttl'}`;
}

function guarantee(promised: SyncGuarantee, situation: Situation, sql: SqlFacts): WantedGuarantee {
  const before = situation.cluster.sync?.standbys ?? [];
  const added = without(promised.voters, before);
  const removed = without(before, promised.voters).map((name) => {
    const member = situation.cluster.members.find((one) => one.name === name);
    const isLost = member && mayConfirm(situation, member) && !canConfirm(situation, sql, member);
    if (isLost) return describeAbsent(situation, sql, [member]);
    return isSlow(lagOf(situation, { name }))
      ? `${name} (flushes WAL much later than another standby)`
      : name;
  });
  const describe = (verb: string, list: readonly string[]): readonly string[] =>
    list.length === 0 ? [] : [`${list.join(', ')} ${verb}`];
  const why = [
    ...describe('can confirm commits', added),
    ...describe('no longer selected', removed),
  ].join(', ');
  return { promised, required: requirementOf(promised), why: why || 'as configured' };
}

function withoutStandbys(situation: Situation, sql: SqlFacts): WantedGuarantee {
  const { observation, cluster } = situation;
  const { synchronousModeStrict: strict } = observation.settings;
  const listedNow = { voters: cluster.sync?.standbys ?? [], quorum: cluster.sync?.quorum ?? 0 };
  const soon = expectedStandbys(situation);
  const eligible = cluster.members.filter((member) => mayConfirm(situation, member));
  const listed = (members: readonly Pick<Member, 'name'>[]): string =>
    members.length === 0 ? '' : `: ${describeAbsent(situation, sql, members)}`;
  const blocksCommits = sameRequirement(
    parseRequirement(sql.synchronousStandbyNames),
    BLOCK_COMMITS,
  );
  if (!strict && (soon.length === 0 || (listedNow.voters.length === 0 && !blocksCommits))) {
    const why = `no standby can confirm commits${listed(eligible)}`;
    return { promised: NO_GUARANTEE, required: NO_REQUIREMENT, why };
  }
  const awaited = strict ? eligible : soon;
  const why = strict
    ? `commits wait for a standby, because synchronous_mode_strict is on${listed(awaited)}`
    : `commits wait ${waitLimit(situation, awaited)} for a standby${listed(awaited)}`;
  const waiting = { why, awaited: namesOf(awaited) };
  if (listedNow.voters.length === 0)
    return { promised: NO_GUARANTEE, required: BLOCK_COMMITS, ...waiting };
  return {
    promised: listedNow,
    required: stillRequired(sql, listedNow, namesOf(soon)),
    ...waiting,
  };
}

/** Keeps a stricter requirement while its standbys may return, so that `/sync` can list a returning one at once. */
function stillRequired(
  sql: SqlFacts,
  listedNow: SyncGuarantee,
  soon: readonly string[],
): Requirement {
  const present = parseRequirement(sql.synchronousStandbyNames);
  const awaited = union(listedNow.voters, soon);
  const stays =
    present !== null &&
    upholdsGuarantee(present, listedNow) &&
    without(present.names, awaited).length === 0;
  return stays ? present : requirementOf(listedNow);
}
