/** Remembers the progress of the election that is under way. */
import type { Memory } from '../model/memory.ts';
import { hasQuorumOfVotes, openVotes } from '../takeover/votes.ts';
import type { CycleObservation } from './cycle.ts';

type Election = Pick<Memory, 'fastForward' | 'votedSince'>;

export function rememberElection(
  before: Election,
  { cluster, name, now }: Pick<CycleObservation, 'cluster' | 'name' | 'now'>,
): Election {
  const { fastForward, votedSince } = before;
  if (!cluster.known) return { fastForward, votedSince };
  const view = cluster.value;
  // Without a vote the standby may follow the leader again, so its upstream is no longer the fast-forward source.
  const elects = view.leader === null || openVotes(view).some((vote) => vote.name === name);
  return {
    ...(elects && fastForward && { fastForward }),
    ...(hasQuorumOfVotes(view) && { votedSince: votedSince ?? now }),
  };
}
