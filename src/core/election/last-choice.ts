/** Keeps the role from returning to a member that has just lost it, or from going to a sick one. */
import type { ClusterView } from '../model/cluster.ts';
import { memberNamed } from '../situation.ts';

/** All members read this from etcd, and so arrive at the same order. */
export function isSuspect(name: string, cluster: ClusterView): boolean {
  const { gaveWay, ailment } = memberNamed(cluster, name)?.tenure ?? {};
  const wasDeposed = cluster.takeovers?.some(({ from }) => from === name) === true;
  return wasDeposed || gaveWay !== undefined || ailment !== undefined;
}
