/** Changes of Memory that follow from the daemon's own actions rather than from an observation. */
import type { Memory } from '../model/memory.ts';
import type { Decision } from '../model/model.ts';
import type { NodeRecord } from '../model/node-record.ts';
import type { NamesInForce } from '../sync/streaming.ts';
import { withFailure } from './job-results.ts';

/** A step between winning the leader key and the promotion job counts as a failed promotion. */
export function rememberPromotionFailure(memory: Memory, why: string, at: number): Memory {
  return { ...memory, failures: withFailure(memory.failures, { kind: 'promote', at, why }) };
}

export function rememberHistoryWritten(memory: Memory, timeline: number): Memory {
  return { ...memory, historyWrittenFor: timeline };
}

export function rememberSyncWrite(memory: Memory, state: 'sent' | 'settled'): Memory {
  return { ...memory, streaming: { ...memory.streaming, syncUnsettled: state === 'sent' } };
}

export function rememberNamesInForce(memory: Memory, inForce: NamesInForce | null): Memory {
  return { ...memory, streaming: { ...memory.streaming, inForce } };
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
