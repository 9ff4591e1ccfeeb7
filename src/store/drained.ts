/** Writes the key of a drained member. */
import type { Drain } from '../core/model/drain.ts';
import type { Calls } from './calls.ts';
import { drainedKey } from './codec/drained-keys.ts';
import { repeatIfOutcomeUnknown } from './repeatable-txn.ts';

/** @param drain null deletes the key */
export async function writeDrained(calls: Calls, name: string, drain: Drain | null): Promise<void> {
  const key = drainedKey(calls.keys, name);
  const write = drain === null ? { delete: key } : { put: key, value: JSON.stringify(drain) };
  const budget = calls.budget();
  await repeatIfOutcomeUnknown(budget, () => calls.transact([], [write], [], budget));
}
