/** Requests whose answers show whether two etcd members hold the same data. */
import { createHash } from 'node:crypto';
import type { Etcd3, ICallable, IHashKVResponse } from 'etcd3';
import { prefixRange } from './etcd.ts';

/** The gRPC status for a revision that is compacted or not reached yet. */
const OUT_OF_RANGE = 11;

type Deadline = { readonly deadline: Date };

/** The name under which a result of HashKV is comparable between members. */
export const historyName = (compacted: string | number, revision: string | number): string =>
  `history ${compacted} ${revision}`;

/** Digests of the keys below `prefix` and of the whole history, at those of `revisions` that the member has. */
export async function readDigests(
  client: Etcd3,
  deadline: Deadline,
  wanted: { prefix: string; revisions: readonly number[]; learner: boolean },
): Promise<Record<string, string>> {
  const { prefix, revisions, learner } = wanted;
  const range = { ...prefixRange(prefix), serializable: true };
  const digests: Record<string, string> = {};
  for (const revision of revisions) {
    try {
      const { kvs } = await client.kv.range({ ...range, revision }, deadline);
      const keys = createHash('sha256');
      for (const kv of kvs) keys.update(kv.key).update(` ${kv.mod_revision} `).update(kv.value);
      digests[`keys ${revision}`] = keys.digest('hex');
      // A learner refuses HashKV.
      if (learner) continue;
      const history = await hashKv(client, revision, deadline);
      digests[historyName(history.compact_revision, revision)] = String(history.hash);
    } catch (error) {
      const { code, message } = error as { code?: unknown; message: string };
      if (code !== OUT_OF_RANGE && !message.includes('required revision')) throw error;
    }
  }
  return digests;
}

/** Equal on members that have the same history and have applied all of it. */
export async function readLatestDigest(client: Etcd3, deadline: Deadline): Promise<string> {
  const { header, compact_revision: compacted, hash } = await hashKv(client, 0, deadline);
  return `${header.cluster_id} ${historyName(compacted, header.revision)} ${hash}`;
}

/** The library's own `hashKV` calls the gRPC method by a name that it does not have. */
function hashKv(client: Etcd3, revision: number, deadline: Deadline): Promise<IHashKVResponse> {
  const { pool } = client as unknown as { pool: ICallable<unknown> };
  return pool.exec('Maintenance', 'HashKV', { revision }, deadline);
}
