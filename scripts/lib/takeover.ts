/** Takeover in the clusters that the scripts start. */
import { type Cluster, waitFor } from '../../test/support/lab/index.ts';

/**
 * Waits until /sync names every standby (quorum mode) or one (priority mode), as a takeover requires.
 * @param only in quorum mode, the standbys to wait for, where some are not expected to vote
 */
export async function waitForVoters(
  cluster: Cluster,
  deadlineMs: number,
  mode: 'quorum' | 'synchronous' = 'quorum',
  only?: readonly string[],
): Promise<void> {
  const role = mode === 'quorum' ? 'quorum_standby' : 'sync_standby';
  const wanted = mode === 'quorum' ? (only?.length ?? cluster.nodes.length - 1) : 1;
  const counts = (name: string): boolean => mode !== 'quorum' || (only?.includes(name) ?? true);
  await waitFor(`${wanted} members with the role ${role}`, deadlineMs, async (seen) => {
    const members = (await cluster.members()) ?? [];
    seen(members.map((one) => `${one.name} ${one.role} ${one.state}`).join(', '));
    return members.filter((one) => one.role === role && counts(one.name)).length === wanted;
  });
}
