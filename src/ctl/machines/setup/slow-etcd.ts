/** Lets `init` and `join` outlast slow answers of etcd, which their own work causes on a busy machine. */
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { pollUntil } from '../../../base/wait.ts';
import { type Cluster, withCluster } from '../../../machines/cluster.ts';
import type { Layout } from '../../../machines/layout.ts';

const REPEAT = { limitMs: 30_000, everyMs: 500 };
/** The error may come from another machine, which sends only its text. */
const TIMEOUT = /no answer|deadline exceeded|request timed out/i;

/** Repeats `work` while it fails by a timeout. A write that has timed out may have happened, so `work` must allow for that. */
export async function despiteSlowEtcd<T>(work: () => Promise<T>): Promise<T> {
  const last = await pollUntil(
    clock,
    REPEAT,
    async () => (await Promise.allSettled([work()]))[0],
    (outcome) => outcome.status === 'fulfilled' || !TIMEOUT.test(messageOf(outcome.reason)),
  );
  if (last.status === 'rejected') throw last.reason;
  return last.value;
}

export function withSlowCluster<T>(
  layout: Layout,
  work: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  return despiteSlowEtcd(() => withCluster(layout, work));
}
