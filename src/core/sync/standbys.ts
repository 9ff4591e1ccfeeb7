/** Which members may be synchronous standbys, and which walsender belongs to each. */
import type { ClusterView, Member, Observation, SqlFacts, WalSenderFacts } from '../model/model.ts';
import { applicationName, nameKey, slotName, syncNameProblem } from '../model/names.ts';
import type { Situation } from '../situation.ts';
import { includesName } from './quorum.ts';
import { inOtherZone, selectsByZone } from './zones.ts';

/** The one connection of a member that counts: streaming, on the member's own slot. */
export function senderOf(
  situation: Situation,
  sql: SqlFacts,
  member: Member,
): WalSenderFacts | null {
  const found = sendersOf(sql, member.name).filter(({ state }) => state === 'streaming');
  if (!situation.observation.settings.useSlots)
    return found.length === 1 ? (found[0] ?? null) : null;
  return found.find((sender) => sender.slotName === slotName(member.name)) ?? null;
}

/** The walsenders with this application_name. Those of pg_basebackup report no flush LSN and are excluded. */
export function sendersOf(sql: SqlFacts, name: string): readonly WalSenderFacts[] {
  return sql.walSenders.filter(
    (sender) => sender.flushLsn !== null && includesName([sender.applicationName], name),
  );
}

/** Whether the member's name, tags and lease allow it to be a synchronous standby. */
export function mayConfirm(situation: Situation, member: Member): boolean {
  const { tags, name, leaseId } = member;
  if (name === situation.observation.name || leaseId === null || tags.nostream) return false;
  if (nameProblem(member, situation.cluster) !== null) return false;
  return !tags.nosync && tags.syncPriority > 0;
}

function nameProblem({ name, tenure }: Member, { members }: ClusterView): string | null {
  // Tenure connects under a shortened name; Patroni does not.
  if (tenure === null && applicationName(name) !== name)
    return 'PostgreSQL keeps only 63 ASCII characters of an application_name';
  const key = nameKey(name);
  const sameKey = members.find((other) => other.name !== name && nameKey(other.name) === key);
  return sameKey ? `PostgreSQL cannot tell it from "${sameKey.name}"` : syncNameProblem(name);
}

/** Warnings for the leader's log about members whose names cannot be used. */
export function syncNameWarnings(
  observation: Observation,
  cluster: ClusterView,
): readonly string[] {
  if (observation.settings.synchronousMode === 'off' || cluster.leader?.name !== observation.name)
    return [];
  return cluster.members.flatMap((member) => {
    const problem = nameProblem(member, cluster);
    if (problem === null) return [];
    return `member "${member.name}" is never chosen as a synchronous standby: ${problem}; rename it`;
  });
}

/**
 * Members in another zone that should stream from this one. Those in `named` count even while they are stopped, as
 * the old primary is right after a switchover.
 */
export function remoteStandbys(situation: Situation, named: readonly string[]): readonly Member[] {
  const { observation, cluster } = situation;
  if (!selectsByZone(observation.settings)) return [];
  const running = cluster.members.filter(({ state }) => state === 'running');
  const cascades = ({ name: own, tags }: Member): boolean =>
    running.some(
      ({ name }) => name === tags.replicatefrom && name !== observation.name && name !== own,
    );
  return cluster.members
    .filter((member) => mayConfirm(situation, member) && inOtherZone(member, observation.settings))
    .filter((one) => includesName(named, one.name) || (running.includes(one) && !cascades(one)));
}

/** Such a member is never selected, and waiting for it would never time out. */
export function streamsWithoutOwnSlot(
  situation: Situation,
  sql: SqlFacts,
  member: Member,
): boolean {
  const streams = sendersOf(sql, member.name).some(({ state }) => state === 'streaming');
  return streams && senderOf(situation, sql, member) === null;
}
