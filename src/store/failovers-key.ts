/**
 * etcd's side of the failover records: `tenure/failovers`, and when the watch reported the leader's
 * last actions. Both come from the HA loop's own reads and watch. The value stays out of the
 * ClusterView, and writes bypass `Calls`, so that neither can influence a decision.
 */
import type { Clock } from '../base/clock.ts';
import type { ReleaseNote } from '../core/model/cluster.ts';
import { restoredInitialize } from './codec/codecs.ts';
import type { Keys } from './codec/keys.ts';
import type { Change, KeyValue, KeyValueStore } from './keyvalue.ts';

const WRITE_TIMEOUT_MS = 10_000;

/** Times are monotonic ms. Null: the watch has not reported it. */
export interface LeaderEvents {
  /** The last write of `/status`, which only a leader writes. */
  readonly wroteAt: number | null;
  /** The last deletion or expiry of the leader key. */
  readonly freed: { readonly at: number; readonly revision: number } | null;
}

export class FailoversKey {
  /** Supplies the note for `tenure/handover`. Must not throw. */
  releaseNote: () => ReleaseNote | undefined = () => undefined;
  /** The watch has reported a new value. Must not throw. */
  onChange: () => void = () => undefined;
  readonly #store: Pick<KeyValueStore, 'transact'>;
  readonly #keys: Keys;
  readonly #clock: Pick<Clock, 'now'>;
  #last: Change | undefined;
  /** `/initialize` as it was last read. */
  #initialize: string | undefined;
  #events: LeaderEvents = { wroteAt: null, freed: null };

  constructor(store: Pick<KeyValueStore, 'transact'>, keys: Keys, clock: Pick<Clock, 'now'>) {
    this.#store = store;
    this.#keys = keys;
    this.#clock = clock;
  }

  /** The last value seen. Null if the key is absent or has not been read yet. */
  get value(): string | null {
    return this.#last?.value ?? null;
  }

  get events(): LeaderEvents {
    return this.#events;
  }

  /** Returns a callback for the result of a read. A value that the watch reports meanwhile may be newer and is kept. */
  beginRead(): (kvs: readonly KeyValue[]) => void {
    const before = this.#last;
    return (kvs) => {
      this.#initialize = kvs.find(({ key }) => key === this.#keys.initialize)?.value;
      if (this.#last === before) this.#last = kvs.find(({ key }) => key === this.#keys.failovers);
    };
  }

  onWatchEvents(changes: readonly Change[]): void {
    const { leader, status, failovers } = this.#keys;
    for (const change of changes) {
      const { key, value, modRevision: revision } = change;
      if (key === status) this.#events = { ...this.#events, wroteAt: this.#clock.now() };
      if (key === leader && value === null)
        this.#events = { ...this.#events, freed: { at: this.#clock.now(), revision } };
      if (key !== failovers || revision <= (this.#last?.modRevision ?? 0)) continue;
      this.#last = change;
      this.onChange();
    }
  }

  /**
   * Replaces {@link value}. Does nothing if the key has changed since, or the cluster was removed.
   * @throws StoreUnavailable, StoreRefused
   */
  async replace(value: string, systemIdentifier: string): Promise<void> {
    const { failovers, initialize } = this.#keys;
    const modRevision = this.value === null ? 0 : (this.#last?.modRevision ?? 0);
    const restored = restoredInitialize(systemIdentifier);
    await this.#store.transact(
      [
        { key: failovers, modRevision },
        { key: initialize, value: this.#initialize === restored ? restored : systemIdentifier },
      ],
      [{ put: failovers, value }],
      [],
      { timeoutMs: WRITE_TIMEOUT_MS },
    );
  }
}
