/** Reads the current cluster state for a leader that is about to release its key without a candidate (rule F4). */
import type { Clock } from '../../base/clock.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { StoreUnavailable } from '../../store/keyvalue.ts';
import type { Store } from '../../store/store.ts';
import { OUTDATED_MS } from './observe.ts';

const TRIES = 2;

/**
 * The HA loop's view, and even a reply, may date from before the daemon was frozen, so a slow read is repeated
 * once (test/sim/found/members-come-while-a-stop-stands-still.json).
 * @throws an etcd error, also if no reply took less than `OUTDATED_MS`
 */
export async function freshView(clock: Clock, store: Pick<Store, 'read'>): Promise<ClusterView> {
  for (let tried = 0; tried < TRIES; tried += 1) {
    const askedAt = clock.now();
    const view = await store.read();
    if (clock.now() - askedAt < OUTDATED_MS) return view;
  }
  throw new StoreUnavailable(`etcd did not answer within ${OUTDATED_MS} ms`, false);
}
