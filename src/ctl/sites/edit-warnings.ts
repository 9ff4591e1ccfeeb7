/** The warnings of `edit-config` about a change of a linked site's role. Pure. */
import type { ClusterView } from '../../core/model/model.ts';
import { asksForStandbyCluster, isDrill } from '../../core/model/settings.ts';
import { isFollowing } from '../../machines/sites/link-keys.ts';
import type { ConfigChange } from '../../protocol/config-check.ts';

export function siteRoleWarnings(
  { before, after }: ConfigChange,
  { otherSite }: Pick<ClusterView, 'otherSite'>,
): string[] {
  if (otherSite === undefined) return [];
  const { scope: name } = otherSite;
  const [was, is] = [before, after].map((one) => asksForStandbyCluster(one.standby_cluster));
  if (was && !is && isDrill(after)) return ['this opens the site for its drill again'];
  if (was && !is)
    return [
      `this promotes the site. If ${name} is out of reach, it stops accepting writes once the sites reach each other; if it answers as the primary site, this one stops again. Use tenurectl promote-cluster, which shows what is lost, or add --drill to that for a rehearsal`,
    ];
  const rewinds = `its commits that ${name} lacks are discarded without a plan`;
  if (!was && is)
    return [
      `this site will accept no more writes${isFollowing(after) ? `, and ${rewinds}` : ''}. Use tenurectl switchover-site, or demote-cluster and rejoin-site`,
    ];
  if (isFollowing(before) === isFollowing(after)) return [];
  return isFollowing(after)
    ? [`this site will follow ${name}, and ${rewinds}. Use tenurectl rejoin-site`]
    : [`this site will no longer stream from ${name}. tenurectl rejoin-site brings it back`];
}
