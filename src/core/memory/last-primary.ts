/**
 * Tracks whether the last leader's PostgreSQL can have outlived its lease, and where to ask it (rule S1).
 *
 * Normally the end of a lease proves that the primary has stopped. A pause turns the fence off, and only the leader's
 * own daemon turns it on again. If that daemon was stopped in the pause, its primary runs on without any key in etcd.
 * A daemon that starts afterwards cannot know that there was a pause, so it trusts the fence only of a leader whose
 * member key it has seen.
 */
import type { LastPrimary } from '../model/dcs-records.ts';
import type { ClusterView, Observation, PostgresFacts, Upstream } from '../model/model.ts';
import { memberNamed, upstreamOf } from '../situation.ts';
import type { CycleObservation } from './cycle.ts';
import { validHandover } from './last-leader.ts';

/** @param name the last leader; null if it is unknown */
export function rememberLastPrimary(
  before: LastPrimary | undefined,
  name: string | null,
  { cluster, postgres, paused }: CycleObservation,
): LastPrimary | undefined {
  if (!cluster.known) return before;
  const { leader, elected } = cluster.value;
  const same = before?.name === name ? before : undefined;
  const record = name === null ? null : memberNamed(cluster.value, name);
  const isFenced = !paused && (record === null ? same?.isFenced === true : !record.pause);
  const server =
    (record && upstreamOf(record)) ??
    same?.server ??
    (elected?.name === name ? upstreamOf(elected) : null) ??
    senderWithoutKey(postgres, cluster.value);
  const answeredAt = isFenced || leader !== null ? null : (same?.answeredAt ?? null);
  return { name, server, isFenced, answeredAt };
}

/** The server that this standby streams from, unless it is a member. Patroni records no address that outlives its keys. */
function senderWithoutKey({ sql }: PostgresFacts, { members }: ClusterView): Upstream | null {
  const { host = null, port = null } = (sql.known ? sql.value.walReceiver : null) ?? {};
  if (host === null || port === null) return null;
  const isMember = members.map(upstreamOf).some((one) => one?.host === host && one.port === port);
  return isMember ? null : { name: host, host, port };
}

export function rememberPrimaryAnswer(
  before: LastPrimary | undefined,
  { unfencedPrimary, now }: Observation,
): LastPrimary | undefined {
  return before && unfencedPrimary ? { ...before, answeredAt: now } : before;
}

/** The server to ask before a leader race. Null: it cannot run as a primary, or its address is unknown. */
export function primaryToAsk(
  { memory, name, settings }: Pick<Observation, 'memory' | 'name' | 'settings'>,
  cluster: ClusterView,
): Upstream | null {
  const last = memory.lastPrimary;
  if (last === undefined || last.isFenced || last.name === name || settings.standbyCluster)
    return null;
  if (cluster.leader !== null || cluster.initialize.kind !== 'initialized') return null;
  return validHandover({ observation: { memory }, cluster }) === null ? last.server : null;
}
