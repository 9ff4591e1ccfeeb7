/**
 * The last election reported by the watch. If the cluster's keys are deleted right after an election, no HA cycle has
 * read the winner, and a second leader could be elected while the first still holds its lease (rule S1).
 */
import type { Change, KeyValue } from '../keyvalue.ts';

export class LastElection {
  readonly #key: string;
  #last: KeyValue | null = null;

  /** @param key the full name of `tenure/elected` */
  constructor(key: string) {
    this.#key = key;
  }

  onWatchEvents(changes: readonly Change[]): void {
    for (const { key, value, modRevision } of changes) {
      if (key !== this.#key || value === null) continue;
      this.#last = { key, value, createRevision: modRevision, modRevision, leaseId: null };
    }
  }

  /** Called when etcd was reset. */
  forget(): void {
    this.#last = null;
  }

  /** Returns `kvs`, with the remembered `tenure/elected` added if that key is missing. */
  among(kvs: readonly KeyValue[]): readonly KeyValue[] {
    const last = this.#last;
    return last === null || kvs.some(({ key }) => key === this.#key) ? kvs : [...kvs, last];
  }
}
