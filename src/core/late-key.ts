/** A campaign that got no answer may reach the store seconds later, when its reasons are outdated (simulator, test-285968). */
import { asCandidate } from './campaigning.ts';
import { behindPeer } from './candidates.ts';
import type { Decision } from './model.ts';
import { resignAsStandby, wonUnasked } from './promoting.ts';
import { decision, memberNamed, type Situation } from './rules.ts';
import { activeSync } from './vouching.ts';

const SOON_MS = 200;

/**
 * The key goes back where a member that can take it has more by now. Not against an operator's word, nor where `/sync`
 * vouched for the winner: then nothing is lost that was not given up.
 */
export function returnLateKey(s: Situation): Decision | null {
  const { seen, cluster, ours } = s;
  const { leader } = cluster;
  if (leader?.name !== seen.name || ours || leader.leaseId === null) return null;
  if (leader.leaseId !== seen.lease.leaseId || !wonUnasked(seen)) return null;
  const own = asCandidate(s);
  if (own === null || cluster.failover !== null || activeSync(own) !== null) return null;
  const peers = own.peers.filter(
    ({ name }) => (memberNamed(cluster, name)?.leaseId ?? null) !== null,
  );
  const better = behindPeer({ ...own, peers });
  if (better?.outrun !== true) return null;
  const { leaseId, modRevision } = leader;
  return decision(
    seen,
    'lead.late-key',
    `the leader key has come late, and ${better.why}; giving it back`,
    [{ do: 'takeOver', leaseId, modRevision }, ...resignAsStandby(seen)],
    SOON_MS,
  );
}
