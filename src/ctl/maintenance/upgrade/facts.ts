/** Observes the cluster for an upgrade, and asks the members for their checks. */
import { messageOf } from '../../../base/errors.ts';
import type { ClusterView } from '../../../core/model/model.ts';
import type { ClusterStatus } from '../../../protocol/cluster-status.ts';
import {
  type CheckRequest,
  type UpgradeCheck,
  upgradeCheckSchema,
} from '../../../protocol/upgrade.ts';
import { postAndWait } from '../../long-request.ts';
import { clusterStatusOf, fieldsOf } from '../../member-status.ts';
import { lacksRoute, refusalOf } from '../../refusals.ts';
import type { Session } from '../../session.ts';
import { type LiveCluster, observeMembers } from '../members.ts';

/** How long a member that runs its checks may answer nothing at all, ms. */
const SILENCE_MS = 30_000;

export interface Facts extends LiveCluster {
  /** The leader's. Null: it did not answer. */
  readonly status: ClusterStatus | null;
}

export type Checks = ReadonlyMap<string, UpgradeCheck>;

export async function observe(session: Session, view: ClusterView): Promise<Facts> {
  const cluster = await observeMembers(session, view);
  const { leader } = cluster;
  return {
    ...cluster,
    status: leader?.error === null ? await clusterStatusOf(session, leader) : null,
  };
}

/** A member that cannot be asked has that as its problem. */
export async function checkMembers(
  session: Session,
  members: Facts['members'],
  request: CheckRequest,
): Promise<Checks> {
  const failed = (problem: string): UpgradeCheck => ({
    problems: [problem],
    kept: null,
    server: null,
  });
  const checks = members.map(async (member): Promise<[string, UpgradeCheck]> => {
    const { name } = member;
    const answer = await postAndWait(
      session,
      member,
      'api/db/upgrade/check',
      SILENCE_MS,
      request,
    ).catch(messageOf);
    if (typeof answer === 'string') return [name, failed(answer)];
    if (lacksRoute(answer))
      return [
        name,
        failed(
          'it runs Patroni or an older Tenure; use the logical method (docs/guide/major-upgrade.md)',
        ),
      ];
    const { data } = upgradeCheckSchema().safeParse(fieldsOf(answer.text));
    return [name, data ?? failed(refusalOf('it', answer))];
  });
  return new Map(await Promise.all(checks));
}
