/**
 * Deletes the records of takeovers that have outlived `takeover_window`. Their leases are not enough, because each
 * etcd election gives every lease its full ttl again. Each member counts from its first read of a record, so no
 * record is deleted early (rules S10, S13).
 */

import { throttled } from '../../base/background.ts';
import type { Clock } from '../../base/clock.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { Store } from '../../store/store.ts';

export class TakeoverExpiry {
  readonly #clock: Clock;
  readonly #delete: (timeline: number, modRevision: number) => void;
  /** When each record was first read, in monotonic ms. */
  #firstReadAt = new Map<string, number>();

  constructor(clock: Clock, store: Pick<Store, 'deleteTakeover'>) {
    this.#clock = clock;
    this.#delete = throttled(clock, 0, (timeline, modRevision) =>
      store.deleteTakeover(timeline, modRevision),
    );
  }

  /** Call after each read of the HA loop. A deletion that fails is repeated after the next read. */
  observe({ takeovers = [] }: Pick<ClusterView, 'takeovers'>): void {
    const [now, before] = [this.#clock.now(), this.#firstReadAt];
    this.#firstReadAt = new Map();
    for (const { timeline, expiry } of takeovers) {
      if (expiry === undefined) continue;
      const id = `${timeline} ${expiry.modRevision}`;
      const since = before.get(id) ?? now;
      this.#firstReadAt.set(id, since);
      if (now - since > expiry.afterMs) this.#delete(timeline, expiry.modRevision);
    }
  }
}
