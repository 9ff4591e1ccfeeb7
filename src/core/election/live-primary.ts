/** Finds a member that accepts writes, or soon may, regardless of what etcd says (rule S1). */
import type { ClusterView, Handover } from '../model/cluster.ts';
import type { PeerFacts, SqlFacts } from '../model/model.ts';
import { upstreamOf } from '../situation.ts';

/**
 * Also who holds a proven lease, and is promoted while it answers: with the leader key deleted by hand right after an
 * election it still says that it is a standby (simulator, foc--35). Who has given the lease away may not know yet that
 * it has.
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
 * In pause a primary outlives its daemon, its lease and its records: a standby that still gets WAL from it is the only
 * one to know. Null: nothing comes, or it comes from another standby.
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
  return `a primary at ${host}:${port} sends WAL, or did less than wal_receiver_timeout ago: stop PostgreSQL there first, or start its daemon so that it becomes the leader again`;
}
