/** A campaign that got no answer may reach the store seconds later, when its reasons are outdated (simulator, test-285968). */
import { asCandidate } from './campaigning.ts';
import { behindPeer } from './candidates.ts';
import type { Decision } from './model.ts';
import { wonUnasked } from './promoting.ts';
import { decision, memberNamed, type Situation } from './rules.ts';
import { activeSync } from './vouching.ts';

const SOON_MS = 200;

/**
 * The key goes back where a member that can take it has more by now. Not against an operator's word, nor where `/sync`
 * vouched for the winner. In one transaction, as the store has just failed: the claim stays, and no marker is left, which
 * would say that this member cannot lead. Without one the others wait a ttl.
 */
export function returnLateKey(s: Situation): Decision | null {
  const { seen, cluster, ours } = s;
  const { leader, timelines, failover } = cluster;
  if (leader?.name !== seen.name || ours || leader.leaseId === null || timelines === null)
    return null;
  if (leader.leaseId !== seen.lease.leaseId || !wonUnasked(seen)) return null;
  const own = asCandidate(s);
  if (own === null || failover?.candidate === seen.name || activeSync(own) !== null) return null;
  const claims = timelines.claims.slice(0, -1);
  const [earlier, winner] = claims.at(-1) ?? [0, ''];
  // Once: whoever is ahead has had its turn, and may be one that cannot be promoted.
  if (winner === seen.name && earlier > own.position.timeline) return null;
  const better = behindPeer({
    ...own,
    // As the race saw it: this claim makes no timeline below it a recorded one.
    cluster: { ...cluster, timelines: { ...timelines, claims } },
    peers: own.peers.filter(({ name }) => (memberNamed(cluster, name)?.leaseId ?? null) !== null),
  });
  if (better?.outrun !== true) return null;
  const { leaseId, modRevision } = leader;
  return decision(
    seen,
    'lead.late-key',
    `the leader key has come late, and ${better.why}; giving it back`,
    [{ do: 'dropLeaderKey', leaseId, modRevision }],
    SOON_MS,
  );
}
