/** Changes of Memory that follow from the daemon's own actions rather than from an observation. */
import type { Memory } from '../model/memory.ts';
import type { Decision } from '../model/model.ts';
import type { NodeRecord } from '../model/node-record.ts';
import type { NamesInForce } from '../sync/streaming.ts';
import { withFailure } from './job-results.ts';

/** What a step did that the next observation cannot show. */
export type MemoryEvent =
  /** A step between winning the leader key and the promotion job failed. */
  | { readonly kind: 'promotion-failed'; readonly why: string; readonly at: number }
  | { readonly kind: 'history-written'; readonly timeline: number }
  /** Until etcd has answered, the outcome of a write of `/sync` is unknown. */
  | { readonly kind: 'sync-write'; readonly settled: boolean }
  /** Null: it is unknown which `synchronous_standby_names` is in effect. */
  | { readonly kind: 'names-in-force'; readonly inForce: NamesInForce | null };

export function rememberEvent(memory: Memory, event: MemoryEvent): Memory {
  switch (event.kind) {
    case 'promotion-failed': {
      const { at, why } = event;
      return { ...memory, failures: withFailure(memory.failures, { kind: 'promote', at, why }) };
    }
    case 'history-written':
      return { ...memory, historyWrittenFor: event.timeline };
    case 'sync-write':
      return { ...memory, streaming: { ...memory.streaming, syncUnsettled: !event.settled } };
    case 'names-in-force':
      return {
        ...memory,
        streaming: { ...memory.streaming, inForce: event.inForce },
        failedNameChanges: event.inForce === null ? (memory.failedNameChanges ?? 0) + 1 : undefined,
      };
  }
}

/** Promotions come from the record on disk: a failed one has also used up its timeline (rule S6). */
export function rememberPersisted(
  memory: Memory,
  record: NodeRecord,
  configuredSlots: Memory['configuredSlots'],
): Memory {
  const { promotedHere, promotedAs = {}, promotionAsked } = record;
  return {
    ...memory,
    promotedHere,
    promotedAs,
    promotionAsked,
    ...(configuredSlots && { configuredSlots }),
  };
}

/** A member that left `/sync` for a job stays out until the job is over, since it confirms no commit. */
export function rememberWithdrawal(
  memory: Memory,
  { steps }: Decision,
  jobRuns: boolean,
  now: number,
): Memory {
  const working = jobRuns || steps.some((step) => step.do === 'startJob');
  const continues = memory.withdrawingSince !== null && working;
  const asked = continues || steps.some((step) => step.do === 'withdraw');
  const since = asked ? (memory.withdrawingSince ?? now) : null;
  return since === memory.withdrawingSince ? memory : { ...memory, withdrawingSince: since };
}
