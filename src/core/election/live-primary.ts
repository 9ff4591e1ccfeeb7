/** Finds a member that accepts writes, or soon may, regardless of what etcd says (rule S1). */
import { hostPort } from '../model/address.ts';
import type { ClusterView, Handover } from '../model/cluster.ts';
import type { PeerFacts, SqlFacts } from '../model/model.ts';
import { upstreamOf } from '../situation.ts';

/**
 * A member with a confirmed leader lease counts too: if the leader key is deleted right after an election, the winner
 * still reports a standby while it is promoted. A member that released the key is exempt, as its report may be stale.
 */
export function livePrimary(
  peers: readonly PeerFacts[],
  handover: Handover | null = null,
): string | null {
  const primary = peers.find(({ name, answer, told }) => {
    if (answer.known && !answer.value.inRecovery) return true;
    return (told?.leadsMs ?? 0) > 0 && handover?.leader !== name;
  });
  return primary?.name ?? null;
}

/**
 * Describes a primary that still sends WAL to this standby; null if there is none or the sender is a standby. While the
 * cluster is paused, a primary outlives its daemon, its lease and its keys, so only its standbys know that it runs.
 */
export function primaryWithoutDaemon(
  sql: Pick<SqlFacts, 'walReceiver'> | null,
  { members }: Pick<ClusterView, 'members'>,
): string | null {
  const receiver = sql?.walReceiver ?? null;
  if (receiver?.status !== 'streaming') return null;
  const { host, port } = receiver;
  const cascades = members.some((member) => {
    const upstream = upstreamOf(member);
    return member.role === 'replica' && upstream?.host === host && upstream?.port === port;
  });
  if (cascades) return null;
  const address = host === null || port === null ? 'an unknown address' : hostPort(host, port);
  return `a primary at ${address} sends WAL, or did less than wal_receiver_timeout ago: stop PostgreSQL there first, or start its daemon so that it becomes the leader again`;
}
