/** Which members may be synchronous standbys, and which walsender belongs to each. */
import type { ClusterView, Member, Observation, SqlFacts, WalSenderFacts } from '../model/model.ts';
import { applicationName, nameKey, slotName, syncNameProblem } from '../model/names.ts';
import type { Situation } from '../situation.ts';
import { includesName } from './quorum.ts';
import { inOtherZone, selectsByZone } from './zones.ts';

/** The one connection of a member that counts: streaming, on the member's own slot. */
export function senderOf(s: Situation, sql: SqlFacts, member: Member): WalSenderFacts | null {
  const found = sendersOf(sql, member.name).filter(({ state }) => state === 'streaming');
  if (!s.observation.settings.useSlots) return found.length === 1 ? (found[0] ?? null) : null;
  return found.find((sender) => sender.slotName === slotName(member.name)) ?? null;
}

/** pg_basebackup confirms nothing, so it is none of them. */
export function sendersOf(sql: SqlFacts, name: string): readonly WalSenderFacts[] {
  return sql.walSenders.filter(
    (sender) => sender.flushLsn !== null && includesName([sender.applicationName], name),
  );
}

/** As far as its name, its tags and its lease go. */
export function mayConfirm(s: Situation, member: Member): boolean {
  const { tags, name, leaseId } = member;
  if (name === s.observation.name || leaseId === null || tags.nostream) return false;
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
export function remoteStandbys(s: Situation, named: readonly string[]): readonly Member[] {
  const { observation, cluster } = s;
  if (!selectsByZone(observation.settings)) return [];
  const running = cluster.members.filter(({ state }) => state === 'running');
  const cascades = ({ name: own, tags }: Member): boolean =>
    running.some(
      ({ name }) => name === tags.replicatefrom && name !== observation.name && name !== own,
    );
  return cluster.members
    .filter((member) => mayConfirm(s, member) && inOtherZone(member, observation.settings))
    .filter((one) => includesName(named, one.name) || (running.includes(one) && !cascades(one)));
}

/** Such a member is never selected, and waiting for it would never time out. */
export function streamsWithoutOwnSlot(s: Situation, sql: SqlFacts, member: Member): boolean {
  const streams = sendersOf(sql, member.name).some(({ state }) => state === 'streaming');
  return streams && senderOf(s, sql, member) === null;
}
