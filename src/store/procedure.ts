/** Writes the record of the maintenance procedure, and the leased key that shows it to be running. */
import { HEARTBEAT_TTL_MS, type ProcedureWrite } from '../core/model/procedure.ts';
import type { Calls } from './calls.ts';
import type { Operation } from './keyvalue.ts';
import { grantLease } from './leases.ts';
import { repeatIfOutcomeUnknown } from './repeatable-txn.ts';

/** @returns the key's new revision (0 if it was deleted), or null if it no longer had `modRevision` */
export async function writeProcedure(
  calls: Calls,
  { modRevision, record, running }: ProcedureWrite,
): Promise<number | null> {
  const { procedure: key, heartbeat } = calls.keys;
  // Each heartbeat has a lease of its own, so that any member can write the next one for the command.
  const lease = running ? await grantLease(calls, HEARTBEAT_TTL_MS / 1000) : null;
  const value = record ? JSON.stringify(record) : undefined;
  const then: Operation[] = [
    lease === null ? { delete: heartbeat } : { put: heartbeat, value: '', leaseId: lease.leaseId },
    ...(value === undefined ? [] : [{ put: key, value }]),
    ...(record === null ? [{ delete: key }] : []),
  ];
  const budget = calls.budget();
  return repeatIfOutcomeUnknown(budget, async (repeated) => {
    const answer = await calls.transact([{ key, modRevision }], then, [{ get: key }], budget);
    if (answer.succeeded && record === undefined) return modRevision;
    if (answer.succeeded) return record === null ? 0 : answer.revision;
    const found = answer.reads[0];
    const written = repeated && record !== undefined && found?.value === value;
    return written ? (found?.modRevision ?? 0) : null;
  });
}
