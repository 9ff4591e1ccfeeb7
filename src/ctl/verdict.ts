/** The cluster's verdict in `list`, `why` and `doctor`. All three take it from the same member, so that they agree. */
import { within } from '../base/clock.ts';
import { clusterStatusOf, type MemberAddress } from '../peers/member-status.ts';
import type { Session } from '../procedures/session.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { Verdict } from '../protocol/health.ts';

/** How long the leader has before the other members are asked. It waits up to 1.5 s for a silent standby. */
const LEADER_FIRST_MS = 2000;

/**
 * The status of the member with the best view, which also sends the notifications: the leader if it reads etcd, and
 * otherwise any member that does. Null: no member serves one.
 */
export async function bestStatus(
  session: Session,
  members: readonly MemberAddress[],
  leader: string | undefined,
): Promise<ClusterStatus | null> {
  const ask = (member: MemberAddress) => clusterStatusOf(session, member);
  const ofLeader = members.filter(({ name }) => name === leader).map(ask);
  const first = await within(
    session.clock,
    LEADER_FIRST_MS,
    'the leader',
    Promise.all(ofLeader),
  ).catch(() => []);
  if (first[0]?.etcd.reachable) return first[0];
  const all = [...ofLeader, ...members.filter(({ name }) => name !== leader).map(ask)];
  const withEtcd = all.map(async (asked) => {
    const status = await asked;
    if (!status?.etcd.reachable) throw new Error('this member cannot read etcd');
    return status;
  });
  return await Promise.any(withEtcd).catch(
    async () => (await Promise.all(all)).find((status) => status !== null) ?? null,
  );
}

/** Empty unless there is an error, or the writes do not work. */
export function verdictLines(verdict: Verdict | undefined): string[] {
  if (verdict === undefined) return [];
  const { level, headline, writes, commits } = verdict;
  if (level === 'error') return [`Error: ${headline}`, commits];
  return writes === 'wait' || writes === 'fail' ? [commits] : [];
}
