/** The compare-and-set of one key, which is repeated if its outcome is unknown. */
import type { Calls } from './calls.ts';
import type { Compare, Operation } from './keyvalue.ts';
import { repeatIfOutcomeUnknown } from './repeatable-txn.ts';

interface Write {
  readonly key: string;
  readonly value: string;
  /** 0 for an absent key. */
  readonly modRevision: number;
  readonly guards?: readonly Compare[];
  /** Further effects of the same transaction. */
  readonly more?: readonly Operation[];
}

/** False: the key has changed, or a guard has failed. */
export async function putIfUnchanged(
  calls: Calls,
  { key, value, modRevision, guards = [], more = [] }: Write,
  budget = calls.budget(),
): Promise<boolean> {
  const compare = [{ key, modRevision }, ...guards];
  const then = [{ put: key, value }, ...more];
  return await repeatIfOutcomeUnknown(budget, async (repeated) => {
    const answer = await calls.transact(compare, then, [{ get: key }], budget);
    return answer.succeeded || (repeated && answer.reads[0]?.value === value);
  });
}
