/** Releases the leader key when the leader's data directory was replaced by an older copy. */
import { failoverPossible, rankedFailoverCandidates } from '../election/successors.ts';
import { formatLsn, lacksRecordsUpTo } from '../model/lsn.ts';
import type { Decision, Member } from '../model/model.ts';
import { decision, type Situation } from '../situation.ts';
import { killAndResign } from './pending-promotion.ts';

const SOON_MS = 200;

/**
 * Started in place, the copy would overwrite acknowledged commits, and the standbys would be rewound to it. Only a
 * daemon that has just started checks this: replacing the data requires stopping it, and after a crash clients are
 * waiting. Members on an older timeline are ignored, because their extra WAL may have been abandoned.
 */
export function olderData({ observation, ours, cluster }: Situation): Decision | null {
  const { postmaster, walEnd } = observation.postgres;
  if (!ours || postmaster.kind !== 'none' || observation.memory.lastRole !== null || !walEnd.known)
    return null;
  const { timeline, lsn } = walEnd.value;
  const repaired = { ...cluster, members: cluster.members.map(withoutObstacle) };
  const candidates = rankedFailoverCandidates(repaired, observation.name, observation.settings);
  const ahead = cluster.members.filter(
    (member) => lacksRecordsUpTo(lsn, member.position ?? 0) && (member.timeline ?? 0) >= timeline,
  );
  const candidate = candidates.find((name) => ahead.some((member) => member.name === name));
  if (
    candidate === undefined ||
    !failoverPossible(repaired, observation.name, observation.settings)
  )
    return null;
  return decision(
    observation,
    'lead.older-data',
    `the local WAL ends at ${formatLsn(lsn)} on timeline ${timeline}, and ${candidate} is ahead of that, so the local data directory is an older copy; releasing the leader key`,
    killAndResign({ do: 'resign', floorLsn: null, timeline: null, candidate }),
    SOON_MS,
  );
}

/** A standby's full disk is no reason to overwrite the commits that it holds. */
function withoutObstacle(member: Member): Member {
  if (member.tenure === null) return member;
  const { promotionObstacle: _obstacle, ...tenure } = member.tenure;
  return { ...member, tenure };
}
