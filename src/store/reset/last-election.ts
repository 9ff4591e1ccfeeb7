/**
 * The last election that the watch told of. Where all keys of the cluster are deleted by hand right after one, no look
 * has seen who won, nor `tenure/elected`, which says so: others would be elected while the winner still has its lease
 * (rule S1; simulator, n6-0-3245).
 */
import type { Change, KeyValue } from '../keyvalue.ts';

export class HeardElection {
  readonly #key: string;
  #last: KeyValue | null = null;

  /** @param key of `tenure/elected` */
  constructor(key: string) {
    this.#key = key;
  }

  hear(changes: readonly Change[]): void {
    for (const { key, value, modRevision } of changes) {
      if (key !== this.#key || value === null) continue;
      this.#last = { key, value, createRevision: modRevision, modRevision, leaseId: null };
    }
  }

  /** The store has become another one. */
  forget(): void {
    this.#last = null;
  }

  /** What was read, with that key where it is gone. */
  among(kvs: readonly KeyValue[]): readonly KeyValue[] {
    const last = this.#last;
    return last === null || kvs.some(({ key }) => key === this.#key) ? kvs : [...kvs, last];
  }
}
