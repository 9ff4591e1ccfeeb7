/** Tries whether an etcd member can write, without changing a key. */
import { CompareResult, CompareTarget, type Etcd3 } from 'etcd3';

/** More than one packet, because some broken links pass only small ones. */
const PADDING = Buffer.alloc(2000);

/**
 * Sends a transaction whose condition is never true. etcd still replicates it, and the member flushes it to its WAL.
 * @param prefix that of the cluster's keys, to which the user may be restricted
 */
export async function trialWrite(
  client: Etcd3,
  deadline: { readonly deadline: Date },
  prefix: string,
): Promise<void> {
  const key = Buffer.from(`${prefix}never-written`);
  const compare = [{ key, result: CompareResult.Less, target: CompareTarget.Mod, mod_revision: 0 }];
  await client.kv.txn({ compare, success: [{ request_put: { key, value: PADDING } }] }, deadline);
}
