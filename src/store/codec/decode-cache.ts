/** Caches decoded values, so that a key is decoded again only when it has changed. */

import type { KeyValue } from '../keyvalue.ts';
import { deepFreeze } from './json.ts';
import type { Report } from './problems.ts';

type Decode<T> = (kv: KeyValue, report: Report) => T;

export class DecodeCache<T> {
  #known = new Map<string, { readonly kv: KeyValue; readonly decoded: T }>();

  /** Like {@link DecodeCache.read}, for a single key that may be absent. */
  readOne(kv: KeyValue | undefined, report: Report, decode: Decode<T>): T | undefined {
    const before = kv && this.#known.get(kv.key);
    if (before && same(before.kv, kv)) return before.decoded;
    return this.read(kv === undefined ? [] : [kv], () => report, decode)[0];
  }

  /** Returns the frozen, decoded value of each key. Keys that are not in `kvs` leave the cache. */
  read(kvs: readonly KeyValue[], about: (key: string) => Report, decode: Decode<T>): readonly T[] {
    const known = this.#known;
    this.#known = new Map();
    return kvs.map((kv) => {
      const before = known.get(kv.key);
      if (before !== undefined && same(before.kv, kv)) {
        this.#known.set(kv.key, before);
        return before.decoded;
      }
      let valid = true;
      const decoded = deepFreeze(
        decode(kv, (found, allowed) => {
          valid = false;
          about(kv.key)(found, allowed);
        }),
      );
      // An invalid value is not cached, so that every view reports it.
      if (valid) this.#known.set(kv.key, { kv, decoded });
      return decoded;
    });
  }
}

/** Whether both lists have the same versions of the same keys, in the same order. */
export function sameKeys(one: readonly KeyValue[], other: readonly KeyValue[]): boolean {
  return (
    one.length === other.length &&
    one.every((kv, index) => {
      const theirs = other[index];
      return theirs !== undefined && kv.key === theirs.key && same(kv, theirs);
    })
  );
}

function same(one: KeyValue, other: KeyValue): boolean {
  return (
    one.modRevision === other.modRevision &&
    one.leaseId === other.leaseId &&
    one.createRevision === other.createRevision &&
    one.value === other.value
  );
}
