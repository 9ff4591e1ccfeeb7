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

  /** True for a change that the watch reports and that is our own. */
  isOwn(key: string, value: string | null): boolean {
    return value !== null && this.#entries.get(key)?.value === value;
  }

  sending(key: string, value: string, leaseId: string | null): void {
    this.#entries.set(key, { value, leaseId, revision: null });
  }

  sent(key: string, value: string, leaseId: string | null, revision: number): void {
    this.#entries.set(key, { value, leaseId, revision });
  }

  /** Nothing of it is in a store that was wiped, restored or replaced. */
  forgetAll(): void {
    this.#entries.clear();
  }

  forget(key: string): void {
    this.#entries.delete(key);
  }

  /**
   * Forgets what a later read does not show: the lease ended, somebody deleted or changed the key,
   * or an earlier write of unknown outcome arrived late.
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
 * One attempt (contract 2.7, "fire once"): the next tick writes again what was lost.
 * @returns false when a guard did not hold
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
