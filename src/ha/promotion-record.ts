/** What this node's record says of how its PostgreSQL came to take writes: for its next life, at the latest. */
import { isDeepStrictEqual } from 'node:util';
import type { Memory } from '../core/model/memory.ts';
import type { PostgresFacts } from '../core/model/model.ts';
import type { NodeState } from '../state/state.ts';

interface RecordOptions {
  readonly nodeState: Pick<NodeState, 'node' | 'promoted' | 'succeeded' | 'follows'>;
  readonly log: (level: 'warning', text: string) => void;
}

/** Records that are being brought up to date. */
const underWay = new WeakSet<object>();

/**
 * On proof alone: a primary that says nothing later is no promotion that is pending (rule S1). Nothing waits
 * for the disk.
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

/** A store that forgets who was elected tells the next life of this daemon nothing any more (rule S6). */
export function recordElected(
  { nodeState, log }: RecordOptions,
  { owner, claim, parted }: Memory,
): void {
  const { owner: known = null, claim: last = null, parted: former = null } = nodeState.node;
  if (owner === known && claim === last && parted === former) return;
  if (isDeepStrictEqual([owner, claim, parted], [known, last, former])) return;
  nodeState.follows({ owner, claim, parted }).catch((error: unknown) => {
    log('warning', `could not record the timeline's leader in node.record: ${String(error)}`);
  });
}

/** Resolves when it is on the disk, or cannot be: a daemon that ends has no later look to write it down. */
export async function recordSuccessor(
  { nodeState, log }: RecordOptions,
  { succeeded }: Pick<Memory, 'succeeded'>,
): Promise<void> {
  const { succeeded: recorded = null } = nodeState.node;
  if (succeeded?.name === recorded?.name && succeeded?.checkpointLsn === recorded?.checkpointLsn)
    return;
  await nodeState.succeeded(succeeded).catch((error: unknown) => {
    log('warning', `could not record the new leader in node.record: ${String(error)}`);
  });
}
