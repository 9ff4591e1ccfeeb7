/**
 * Daemons start on the first member in `etcd3.hosts`, and move to another when an answer is late. On a
 * busy machine that can happen before the fault, and a power loss would then look cheaper than it is.
 */
import { pause, waitFor } from '../../../test/support/lab/index.ts';
import type { NamespaceMachines } from '../../../test/support/lab/machines.ts';
import { metricsAt } from '../etcd-metrics.ts';
import { STEP_MS, wake } from './site.ts';

/** For TCP to retransmit what was dropped. */
const RETRANSMIT_MS = 500;
const WATCHES = /^etcd_debugging_mvcc_watch_stream_total (\d+)/m;

/** Returns once every running daemon has its watch on e1, with the number of times that they were moved back. */
export async function useFirstEtcdMember({ cluster, network }: NamespaceMachines): Promise<number> {
  const daemons = cluster.nodes.filter((node) => node.isRunning());
  const allOnFirst = async (): Promise<boolean> =>
    Number(WATCHES.exec(await metricsAt(cluster.etcd.member(0).url))?.[1]) >= daemons.length;

  const moveBack = async (): Promise<void> => {
    for (const { name, clientPort } of cluster.etcd.members.slice(1)) {
      await network.blockPort(name, clientPort);
    }
    await waitFor('the daemons to move to e1', STEP_MS, async () => {
      await Promise.all(daemons.map((node) => wake(node)));
      return allOnFirst();
    });
    await network.mend();
    await pause(RETRANSMIT_MS);
  };

  let moves = 0;
  await waitFor('every daemon to stay on e1', STEP_MS, async () => {
    if (await allOnFirst()) return true;
    moves += 1;
    await moveBack();
    return false;
  });
  return moves;
}
