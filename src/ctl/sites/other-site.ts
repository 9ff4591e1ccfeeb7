import { messageOf } from '../../base/errors.ts';
import type { Known } from '../../core/model/known.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { clusterStatusOf } from '../../peers/member-status.ts';
import type { Session } from '../../procedures/session.ts';
import type { OtherSite } from '../../protocol/other-site.ts';
import { leaderFirst } from '../member-selection.ts';

/**
 * The state of the link. On a machine it is measured now, and elsewhere it is what a daemon saw last. Undefined: the
 * cluster has no other site.
 */
export async function otherSiteOf(
  session: Session,
  view: ClusterView | null,
): Promise<Known<OtherSite> | undefined> {
  if (view?.otherSite === undefined) return undefined;
  const [member] = leaderFirst(view);
  try {
    const value =
      (await session.inspectOtherSite?.()) ??
      (member && (await clusterStatusOf(session, member))?.otherSite);
    return value ? { known: true, value } : { known: false, why: 'no daemon reports on it' };
  } catch (error) {
    return {
      known: false,
      why: `the leader's tenure-machine cannot be asked: ${messageOf(error)}`,
    };
  }
}

/** For the plan of an upgrade, a restore in place or a rollback. */
export function otherSiteNotes({ otherSite }: ClusterView, what: string): string[] {
  if (otherSite === undefined) return [];
  return [
    `the site ${otherSite.scope} needs this command there after the ${what}: tenurectl rejoin-site`,
  ];
}
