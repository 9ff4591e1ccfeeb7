/** Takeover in the clusters that the scripts start. */
import { type Cluster, waitFor } from '../../test/support/lab/index.ts';

/** For `bootstrap.dcs`. The budget is raised because the scripts inject faults in quick succession. */
export const QUORUM_WITH_TAKEOVER = {
  synchronous_mode: 'quorum',
  tenure: { takeover_after: '1s', takeover_limit: 1000 },
} as const;

/** Waits until /sync names every standby (quorum mode) or one (priority mode), as a takeover requires. */
export async function waitForVoters(
  cluster: Cluster,
  deadlineMs: number,
  mode: 'quorum' | 'synchronous' = 'quorum',
): Promise<void> {
  const role = mode === 'quorum' ? 'quorum_standby' : 'sync_standby';
  const wanted = mode === 'quorum' ? cluster.nodes.length - 1 : 1;
  await waitFor(`${wanted} members with the role ${role}`, deadlineMs, async (seen) => {
    const members = (await cluster.members()) ?? [];
    seen(members.map((one) => `${one.name} ${one.role} ${one.state}`).join(', '));
    return members.filter((one) => one.role === role).length === wanted;
  });
}
