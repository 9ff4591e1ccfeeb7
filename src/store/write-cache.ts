/**
 * The last value that this daemon wrote to each key. It avoids rewriting unchanged values, as etcd keeps every revision
 * until compaction (rule F3), and identifies the watch events that this daemon caused.
 */
import type { Calls } from './calls.ts';
import type { Compare, KeyValue } from './keyvalue.ts';

interface Entry {
  readonly value: string;
  readonly leaseId: string | null;
  /** Null while the write is under way. */
  readonly revision: number | null;
}

export class WriteCache {
  readonly #entries = new Map<string, Entry>();

  isUnchanged(key: string, value: string, leaseId: string | null): boolean {
    const entry = this.#entries.get(key);
    return entry?.revision != null && entry.value === value && entry.leaseId === leaseId;
  }

  /** Whether a change that the watch reports was written by this daemon. */
  isOwn(key: string, value: string | null): boolean {
    return value !== null && this.#entries.get(key)?.value === value;
  }

  sending(key: string, value: string, leaseId: string | null): void {
    this.#entries.set(key, { value, leaseId, revision: null });
  }

  sent(key: string, value: string, leaseId: string | null, revision: number): void {
    this.#entries.set(key, { value, leaseId, revision });
  }

  /** Called when etcd was wiped, restored or replaced, or the cluster was removed. */
  forgetAll(): void {
    this.#entries.clear();
  }

  forget(key: string): void {
    this.#entries.delete(key);
  }

  /**
   * Drops entries that a later read contradicts: the lease expired, another client changed or deleted the key, or an
   * earlier write of unknown outcome arrived late.
   */
  verify(kvs: readonly KeyValue[], revision: number): void {
    for (const [key, entry] of this.#entries) {
      if (entry.revision === null || entry.revision > revision) continue;
      const kv = kvs.find((one) => one.key === key);
      if (kv?.value !== entry.value || kv.leaseId !== entry.leaseId) this.#entries.delete(key);
    }
  }
}

/**
 * Makes a single attempt, as Patroni does. The next HA cycle repeats a lost write.
 * @returns false if a comparison failed
 * @throws StoreUnavailable, StoreRefused, LeaseGone
 */
export async function writeOnce(
  calls: Calls,
  written: WriteCache,
  guards: readonly Compare[],
  { key, value, leaseId }: Pick<KeyValue, 'key' | 'value' | 'leaseId'>,
): Promise<boolean> {
  if (written.isUnchanged(key, value, leaseId)) return true;
  written.sending(key, value, leaseId);
  try {
    const put = { put: key, value, ...(leaseId === null ? {} : { leaseId }) };
    const answer = await calls.transact(guards, [put], [], calls.budget());
    if (answer.succeeded) written.sent(key, value, leaseId, answer.revision);
    else written.forget(key);
    return answer.succeeded;
  } catch (error) {
    written.forget(key);
    throw error;
  }
}
