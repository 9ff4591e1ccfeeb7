/** The cluster's keys as this machine last had them: in its etcd member, in a copy, or in the daemon's files. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod';
import { readIfThere } from '../../base/files.ts';
import { MOVE_AWAY, readJson, writeJson } from '../../base/json-file.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { keysOf } from '../../store/codec/keys.ts';
import { decodeView } from '../../store/codec/view.ts';
import type { KeyValue } from '../../store/keyvalue.ts';
import { NAMESPACE, type Snapshot } from '../cluster.ts';
import { faultOf, readEtcdFile } from '../etcd/data-directory.ts';
import { readDatabase } from '../etcd/database-file.ts';
import { type Registry, registrySchema } from '../registry.ts';
import type { Machine } from '../settings.ts';
import { recoveryFiles } from './files.ts';
import { daemonConfig } from './local-server.ts';

export const keptKeysSchema = z.object({
  source: z.enum(['etcd', 'copy', 'daemon']),
  /** The time of the last recovery. It is compared first, because revisions begin again with each recovery. */
  recoveredAt: z.number(),
  revision: z.number(),
  /** The keys without a lease. */
  values: z.record(z.string(), z.string()),
});
export type KeptKeys = z.infer<typeof keptKeysSchema>;
type Values = KeptKeys['values'];

export function viewOf(scope: string, values: Values): ClusterView {
  const stamp = { createRevision: 1, modRevision: 1, leaseId: null };
  const kvs = Object.entries(values).map(([key, value]) => ({ key, value, ...stamp }));
  return decodeView(keysOf(NAMESPACE, scope), 1, kvs);
}

export function registryOf(scope: string, values: Values): Registry | undefined {
  return registrySchema.safeParse(parseJson(values[keysOf(NAMESPACE, scope).machines] ?? '')).data;
}

export const newestFirst = (a: KeptKeys, b: KeptKeys): number =>
  b.recoveredAt - a.recoveredAt || b.revision - a.revision;

/** Reads the keys from the newest source that has a usable `/config`. Null: none has. */
export async function readKeptKeys(machine: Machine): Promise<KeptKeys | null> {
  const copy = readJson(recoveryFiles(machine.layout).keys, keptKeysSchema, MOVE_AWAY);
  const found = await Promise.all(
    [fromEtcd(machine), copy, fromDaemon(machine)].map((one) => one.catch(() => null)),
  );
  const usable = found.flatMap((one) =>
    one && viewOf(machine.scope, one.values).config.kind === 'valid' ? [one] : [],
  );
  return usable.sort(newestFirst)[0] ?? null;
}

function valuesOf(kvs: readonly KeyValue[]): Values {
  return Object.fromEntries(
    kvs.flatMap((one) => (one.leaseId === null ? [[one.key, one.value]] : [])),
  );
}

async function fromEtcd({ layout, scope, cluster }: Machine): Promise<KeptKeys | null> {
  const file = await readEtcdFile(layout);
  if (!file.hasMember || (await faultOf(file))?.kind === 'wrong') return null;
  const database = await readFile(join(file.dataDir, 'member/snap/db'));
  const { revision, kvs } = readDatabase(database, keysOf(NAMESPACE, scope).prefix);
  const values = valuesOf(kvs);
  if (registryOf(scope, values) === undefined) return null;
  return { source: 'etcd', recoveredAt: cluster.recovered_at ?? 0, revision, values };
}

async function fromDaemon({ layout, scope, witness }: Machine): Promise<KeptKeys | null> {
  if (witness) return null;
  const { postgresql, tenure } = daemonConfig(layout);
  const keys = keysOf(NAMESPACE, scope);
  const config =
    (await readIfThere(join(tenure.state_dir, 'standby-cluster.json'))) ??
    (await readFile(join(postgresql.data_dir, 'patroni.dynamic.json'), 'utf8'));
  const tokens = await readIfThere(join(tenure.state_dir, 'tokens.json'));
  const values = { [keys.config]: config, ...(tokens !== null && { [keys.tokens]: tokens }) };
  return { source: 'daemon', recoveredAt: 0, revision: 0, values };
}

/** Keeps the copy, which serves a survivor that has no etcd member, or a damaged one. */
export class KeyCopy {
  #saved = '';

  async save({ layout, scope, cluster }: Machine, { kvs, view }: Snapshot): Promise<void> {
    if (view.config.kind !== 'valid') return;
    // The leader writes /status in every HA cycle.
    const { status } = keysOf(NAMESPACE, scope);
    const state = kvs
      .flatMap((one) => (one.leaseId === null && one.key !== status ? one.modRevision : []))
      .join();
    if (state === this.#saved) return;
    const recoveredAt = cluster.recovered_at ?? 0;
    const copy: KeptKeys = {
      source: 'copy',
      recoveredAt,
      revision: view.revision,
      values: valuesOf(kvs),
    };
    await writeJson(recoveryFiles(layout).keys, copy);
    this.#saved = state;
  }
}
