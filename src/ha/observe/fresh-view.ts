/** The cluster as it is now, for a leader that is about to give its key away because nobody else is there (rule F4). */
import type { Clock } from '../../base/clock.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { StoreUnavailable } from '../../store/keyvalue.ts';
import type { Store } from '../../store/store.ts';
import { OUTDATED_MS } from './observe.ts';

const TRIES = 2;

/**
 * The loop's view may be from before the daemon stood still, and so may an answer (simulator, test-1060032). Waits for
 * two reads at the most.
 * @throws StoreUnavailable and the like: no answer, or none that was less than `OUTDATED_MS` old
 */
export async function freshView(clock: Clock, store: Pick<Store, 'read'>): Promise<ClusterView> {
  for (let tried = 0; tried < TRIES; tried += 1) {
    const askedAt = clock.now();
    const view = await store.read();
    if (clock.now() - askedAt < OUTDATED_MS) return view;
  }
  throw new StoreUnavailable(`etcd did not answer within ${OUTDATED_MS} ms`, false);
}
