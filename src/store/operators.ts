/** What operators write, on any member: requests to hand over, and the dynamic configuration (contract 2.3). */

import { isOver } from '../core/election/requested-candidate.ts';
import type { FailoverRequest } from '../core/model/model.ts';
import type { Budget, Calls } from './calls.ts';
import { decodeFailover, encodeFailover, NO_FAILOVER } from './codec/codecs.ts';
import { compactJson } from './codec/json.ts';
import { settled } from './repeatable-txn.ts';

/** etcd takes 128 operations in one transaction. */
const KEYS_AT_ONCE = 100;

/** A request before it is written. */
export type NewFailover = Omit<FailoverRequest, 'modRevision'>;

/**
 * Puts a request where none is in progress. Replaced are one that is only scheduled, one that has ended with who
 * leads now, and any while nobody leads, who alone could settle it. Stricter than Patroni's plain put: of two at
 * the same time the second must not take the first's place (D71).
 * @returns false when another one is in progress
 */
export async function writeFailover(
  calls: Calls,
  request: NewFailover,
  budget: Budget,
): Promise<boolean> {
  const { failover, leader } = calls.keys;
  const value = encodeFailover(request);
  return settled(budget, async (repeated) => {
    const { reads } = await calls.get([failover, leader], budget);
    const found = reads[0] ?? null;
    if (repeated && found?.value === value) return true;
    const pending = decodeFailover(found ?? undefined, () => undefined);
    const led = reads[1] ?? null;
    const open = pending !== null && led !== null && !isOver(pending, led);
    if (open && pending.scheduledAt === null) return false;
    const unchanged = { key: failover, modRevision: found?.modRevision ?? 0 };
    return (await calls.transact([unchanged], [{ put: failover, value }], [], budget)).succeeded;
  });
}

/** Withdraws a request that is as it was seen; the key stays, as Patroni's does. */
export async function deleteFailover(
  calls: Calls,
  modRevision: number,
  budget: Budget,
): Promise<boolean> {
  const { failover } = calls.keys;
  const put = { put: failover, value: NO_FAILOVER };
  return settled(budget, async (repeated) => {
    const compare = [{ key: failover, modRevision }];
    const answer = await calls.transact(compare, [put], [{ get: failover }], budget);
    return answer.succeeded || (repeated && answer.reads[0]?.value === NO_FAILOVER);
  });
}

/** Writes `/config` if it is as it was seen. `modRevision` 0: it was not there. */
export async function replaceConfig(
  calls: Calls,
  config: Readonly<Record<string, unknown>>,
  modRevision: number,
  budget: Budget,
): Promise<boolean> {
  const { config: key } = calls.keys;
  const value = compactJson(config);
  return settled(budget, async (repeated) => {
    const compare = [{ key, modRevision }];
    const answer = await calls.transact(compare, [{ put: key, value }], [{ get: key }], budget);
    return answer.succeeded || (repeated && answer.reads[0]?.value === value);
  });
}

/** Deletes every key of the cluster that is there now. What its daemons write afterwards is theirs. */
export async function removeCluster(calls: Calls, budget: Budget): Promise<void> {
  const { kvs } = await calls.range(budget);
  for (let from = 0; from < kvs.length; from += KEYS_AT_ONCE) {
    const some = kvs.slice(from, from + KEYS_AT_ONCE).map(({ key }) => ({ delete: key }));
    await calls.transact([], some, [], budget);
  }
}
