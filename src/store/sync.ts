/** The leader's writes of `/sync` (rules S2, S5). */
import type { SyncContent } from '../core/model/model.ts';
import type { Budget, Calls } from './calls.ts';
import { encodeSync } from './codec/codecs.ts';
import { leadershipCompares } from './lease-renewal.ts';
import { repeatIfOutcomeUnknown } from './repeatable-txn.ts';
import type { Leadership } from './store.ts';

/**
 * Replaces or deletes `/sync`. Unlike Patroni, it uses compare-and-set even if the key was absent.
 * @throws StoreUnavailable if the outcome remains unknown; the caller must then rely on neither value
 */
export async function writeSync(
  calls: Calls,
  leadership: Leadership,
  content: SyncContent | null,
  modRevision: number,
  budget: Budget,
): Promise<boolean> {
  const { leader, sync } = calls.keys;
  const value = content === null ? null : encodeSync(content);
  const guards = leadershipCompares(leader, leadership);
  const then = value === null ? [{ delete: sync }] : [{ put: sync, value }];
  return repeatIfOutcomeUnknown(budget, async (repeated) => {
    const compare = [...guards, { key: sync, modRevision }];
    const answer = await calls.transact(compare, then, [{ get: sync }, { get: leader }], budget);
    if (answer.succeeded || !repeated) return answer.succeeded;
    // The first attempt may have been applied. That counts only while this member still holds the leader key.
    const [found = null, holder = null] = answer.reads;
    const ours =
      holder?.leaseId === leadership.leaseId && holder.modRevision === leadership.modRevision;
    return ours && (found?.value ?? null) === value;
  });
}
