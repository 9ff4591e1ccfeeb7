/** The members whose release of Tenure is too far from this one. base/version.ts has the check itself. */
import type { ClusterView, Member, MemberRecord } from './cluster.ts';

export const UPDATE_PATHS =
  'update through each release in turn, or stop everything that runs the older release and update it all at once (docs/guide/upgrades.md)';

/** The refusal of a machine or a site that states no version, and whose answer lacks what every peer sends. */
export const UNKNOWN_RELEASE = 'runs a release of Tenure that is too old for this one';

/**
 * Whether the member runs a release of Tenure that this one works with. Any other member is relied on only for what
 * Patroni does too. A refused member still does not count as one that runs Patroni, because that would turn off
 * defaults that protect commits.
 */
export function isPeer(member: Pick<MemberRecord, 'tenure'> | null | undefined): boolean {
  return member?.tenure != null && member.tenure.refusal === undefined;
}

/** One sentence for each running member of a refused release. No daemon is behind a member key without a lease. */
export function releaseRefusals(members: readonly Member[]): string[] {
  return members.flatMap(({ name, leaseId, tenure }) =>
    leaseId !== null && tenure?.refusal ? `${name} ${tenure.refusal}; ${UPDATE_PATHS}` : [],
  );
}

/**
 * Why a starting daemon must exit, or null.
 *
 * Only a newcomer is refused: a daemon that finds another member leading with another release. An old machine that is
 * switched on later cannot be kept out, because its release may not check anything. It must not keep the rest of the
 * cluster from starting, or it could be elected with its old data. So a daemon is never refused while the leader has
 * its own release, or while there is no leader. Nor is it refused if its PostgreSQL may be running as a primary, which
 * only a daemon can keep alive or demote. In all those cases `doctor` reports the other member instead.
 * @param own this daemon's member, and the `oldestPeer` by which its release is recognized
 */
export function startRefusal(
  { leader, members }: ClusterView,
  own: { readonly name: string; readonly oldestPeer: string; readonly mayRunPrimary: boolean },
): string | null {
  const others = members.filter(({ name }) => name !== own.name);
  const leading = others.find(({ name }) => name === leader?.name);
  if (own.mayRunPrimary || leading === undefined) return null;
  if (leading.tenure?.oldestPeer === own.oldestPeer) return null;
  const [refusal] = releaseRefusals(others);
  return refusal === undefined ? null : `cannot start: ${refusal}`;
}
