/**
 * Peers answer after etcd was read, so they may report an election that the read lacks. A restored etcd looks the
 * same at first. Decisions assume the restore; messages and records assume the ordinary election.
 */
import { validHandover } from '../memory/last-leader.ts';
import type { ClusterView, Handover, Observation } from '../model/model.ts';
import { NOTICED_MS } from './peer-reports.ts';

export const READING_AGAIN =
  'another member reports an election that the last read of etcd lacks; reading etcd again';

/** The leader key has only just gone, and no member has noticed a restore. */
export function mayBeOvertaken({ now, memory, peers, settings: { ttlMs } }: Observation): boolean {
  const { store, lastLeader, leaderlessSince } = memory;
  if (lastLeader === null || (store.since !== null && now < store.since + ttlMs)) return false;
  if (peers.some(({ told }) => (told?.newStore?.ms ?? ttlMs) < ttlMs)) return false;
  return now - (leaderlessSince ?? now) < Math.min(ttlMs, NOTICED_MS);
}

/** The release of the leader key, for messages and records only. */
export function reportedHandover(observation: Observation, cluster: ClusterView): Handover | null {
  return validHandover({
    observation: mayBeOvertaken(observation) ? { memory: observation.memory } : observation,
    cluster,
  });
}
