/** The compare-and-set with which a command and the members advance the record of an upgrade or a restore. */
import type { Calls } from './calls.ts';
import type { Compare, Operation } from './keyvalue.ts';
import { repeatIfOutcomeUnknown } from './repeatable-txn.ts';

interface RecordWrite {
  readonly key: string;
  readonly record: object;
  /** 0 for an absent key. */
  readonly modRevision: number;
  readonly guards?: readonly Compare[];
  /** Further effects of the same transaction. */
  readonly more?: readonly Operation[];
}

/** False: the key has changed, or a guard has failed. */
export async function writeRecord(
  calls: Calls,
  { key, record, modRevision, guards = [], more = [] }: RecordWrite,
): Promise<boolean> {
  const [value, budget] = [JSON.stringify(record), calls.budget()];
  const compare = [{ key, modRevision }, ...guards];
  const then = [{ put: key, value }, ...more];
  return await repeatIfOutcomeUnknown(budget, async (repeated) => {
    const answer = await calls.transact(compare, then, [{ get: key }], budget);
    return answer.succeeded || (repeated && answer.reads[0]?.value === value);
  });
}
