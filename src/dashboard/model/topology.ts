import type { ClusterStatus, MemberStatus } from '../../protocol/cluster-status.ts';

export interface Branch {
  readonly member: MemberStatus;
  readonly standbys: readonly Branch[];
}

/** Who streams from whom, the leader's tree first. Each member appears once, even in a cycle. */
export function replicationTrees({ members, leader }: ClusterStatus): Branch[] {
  const placed = new Set<MemberStatus>();
  const place = (member: MemberStatus): Branch[] => {
    if (placed.has(member)) return [];
    placed.add(member);
    const standbys = members.filter(({ replication }) => replication?.upstream === member.name);
    return [{ member, standbys: standbys.flatMap(place) }];
  };
  const leaders = members.filter(({ name }) => name === leader?.name);
  const detached = members.filter(
    ({ replication }) => !members.some(({ name }) => name === replication?.upstream),
  );
  return [...leaders, ...detached, ...members].flatMap(place);
}
