/** The writes that operators request through any member: switchover requests and the dynamic configuration. */

import { isRequestFinished } from '../core/election/requested-candidate.ts';
import type { FailoverRequest } from '../core/model/model.ts';
import type { Budget, Calls } from './calls.ts';
import { decodeFailover, encodeFailover, NO_FAILOVER } from './codec/codecs.ts';
import { configHistoryPrefix } from './codec/config-versions.ts';
import { compactJson } from './codec/json.ts';
import { isDenied } from './config-history.ts';
import type { KeyValue } from './keyvalue.ts';
import { putIfUnchanged } from './put-if-unchanged.ts';
import { repeatIfOutcomeUnknown } from './repeatable-txn.ts';

/** etcd allows at most 128 operations in one transaction. */
const KEYS_AT_ONCE = 100;

/** A request before it is written. */
export type NewFailover = Omit<FailoverRequest, 'modRevision'>;

/**
 * Writes a request unless another is in progress. An existing request is replaced if it is only scheduled, if the
 * current leader has completed it, or if there is no leader to complete it. Unlike Patroni's plain put, the second of
 * two concurrent requests does not overwrite the first (field D71).
 * @returns false if another request is in progress
 */
export async function writeFailover(calls: Calls, request: NewFailover): Promise<boolean> {
  const budget = calls.budget();
  const { failover, leader } = calls.keys;
  const value = encodeFailover(request);
  return repeatIfOutcomeUnknown(budget, async (repeated) => {
    const { reads } = await calls.get([failover, leader], budget);
    const found = reads[0] ?? null;
    if (repeated && found?.value === value) return true;
    const pending = decodeFailover(found ?? undefined, () => undefined);
    const leaderKey = reads[1] ?? null;
    const open = pending !== null && leaderKey !== null && !isRequestFinished(pending, leaderKey);
    if (open && pending.scheduledAt === null) return false;
    const unchanged = { key: failover, modRevision: found?.modRevision ?? 0 };
    return (await calls.transact([unchanged], [{ put: failover, value }], [], budget)).succeeded;
  });
}

/** Withdraws a request if it still has `modRevision`. The key is emptied and not deleted, as Patroni does. */
export async function deleteFailover(calls: Calls, modRevision: number): Promise<boolean> {
  return await putIfUnchanged(calls, { key: calls.keys.failover, value: NO_FAILOVER, modRevision });
}

/**
 * Writes `/config` if it still has `modRevision` (0 for an absent key), and returns null otherwise.
 * `before` is null if the key was absent, or the first response was lost.
 */
export async function replaceConfig(
  calls: Calls,
  config: Readonly<Record<string, unknown>>,
  modRevision: number,
  budget: Budget,
): Promise<{ before: KeyValue | null; after: Pick<KeyValue, 'value' | 'modRevision'> } | null> {
  const { config: key } = calls.keys;
  const value = compactJson(config);
  return repeatIfOutcomeUnknown(budget, async (repeated) => {
    const compare = [{ key, modRevision }];
    const get = { get: key };
    const answer = await calls.transact(compare, [get, { put: key, value }], [get], budget);
    const found = answer.reads[0] ?? null;
    if (answer.succeeded) return { before: found, after: { value, modRevision: answer.revision } };
    return repeated && found?.value === value ? { before: null, after: found } : null;
  });
}

/** Deletes all current keys of the cluster. Running daemons may write new ones afterwards. */
export async function removeCluster(calls: Calls, budget: Budget): Promise<void> {
  const history = await calls.store
    .range(configHistoryPrefix(calls.keys), calls.options(budget))
    .catch((error: unknown) => {
      // An etcd user without this permission has recorded nothing.
      if (isDenied(error)) return { kvs: [] };
      throw error;
    });
  const kvs = [...(await calls.range(budget)).kvs, ...history.kvs];
  for (let from = 0; from < kvs.length; from += KEYS_AT_ONCE) {
    const some = kvs.slice(from, from + KEYS_AT_ONCE).map(({ key }) => ({ delete: key }));
    await calls.transact([], some, [], budget);
  }
}
