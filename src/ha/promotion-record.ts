/** Saves promotions and the known leaders in node.record, for the daemon's next run. */
import { isDeepStrictEqual } from 'node:util';
import type { Memory } from '../core/model/memory.ts';
import type { PostgresFacts } from '../core/model/model.ts';
import type { NodeState } from '../state/state.ts';

interface RecordOptions {
  readonly nodeState: Pick<
    NodeState,
    'node' | 'promoted' | 'recordSuccessor' | 'recordTimelineOwner'
  >;
  readonly log: (level: 'warning', text: string) => void;
}

/** The pending promotions whose completion is being written. */
const underWay = new WeakSet<object>();

/**
 * Marks the promotion complete once SQL shows a primary, so that it does not count as pending if the server
 * later stops answering (rule S1). Does not wait for the disk.
 */
export function recordPromotion(
  { nodeState, log }: RecordOptions,
  { postmaster, sql }: PostgresFacts,
): void {
  const asked = nodeState.node.promotionAsked;
  if (asked === null || postmaster.kind !== 'alive' || !sql.known || sql.value.inRecovery) return;
  const same = asked.pid === postmaster.pid && asked.startTicks === postmaster.startTicks;
  if (!same || underWay.has(asked)) return;
  underWay.add(asked);
  nodeState.promoted(asked).catch((error: unknown) => {
    underWay.delete(asked);
    log('warning', `could not record the completed promotion in node.record: ${String(error)}`);
  });
}

/** Saves which member was elected for the timeline, because etcd may have lost that by the next run (rule S6). */
export function recordElected(
  { nodeState, log }: RecordOptions,
  { owner, claim, parted }: Memory,
): void {
  const { owner: known = null, claim: last = null, parted: former = null } = nodeState.node;
  if (owner === known && claim === last && parted === former) return;
  if (isDeepStrictEqual([owner, claim, parted], [known, last, former])) return;
  nodeState.recordTimelineOwner({ owner, claim, parted }).catch((error: unknown) => {
    log('warning', `could not record the timeline's leader in node.record: ${String(error)}`);
  });
}

/** Resolves when the write has succeeded or failed. A stopping daemon waits for it, as it has no later cycle. */
export async function recordSuccessor(
  { nodeState, log }: RecordOptions,
  { succeeded }: Pick<Memory, 'succeeded'>,
): Promise<void> {
  const { succeeded: recorded = null } = nodeState.node;
  if (succeeded?.name === recorded?.name && succeeded?.checkpointLsn === recorded?.checkpointLsn)
    return;
  await nodeState.recordSuccessor(succeeded).catch((error: unknown) => {
    log('warning', `could not record the new leader in node.record: ${String(error)}`);
  });
}
