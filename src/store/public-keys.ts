/** The cluster's keys that a viewer may read. They let `tenurectl` work without access to etcd. */
import type { PublicKeys } from '../protocol/public-keys.ts';
import { drainedKey } from './codec/drained-keys.ts';
import { keysOf, memberName } from './codec/keys.ts';
import { decodeMachines } from './codec/machine-keys.ts';
import type { KeyValueStore } from './keyvalue.ts';

/** A request may wait for two reads, and `tenurectl` waits 5 s. */
const READ_MS = 2000;

/** Keys are listed rather than excluded, so that a new key with secrets stays private. */
const PUBLIC = [
  'initialize',
  'leader',
  'config',
  'status',
  'optime',
  'failover',
  'history',
  'sync',
  'failsafe',
  'timeline',
  'elected',
  'handover',
  'floor',
  'demotion',
  'unconfirmed',
  'failovers',
  'bootstrap',
  'procedure',
  'heartbeat',
  'upgrade',
  'restore',
  'expected',
  'silences',
] as const;

export async function readPublicKeys(
  store: Pick<KeyValueStore, 'range'>,
  { namespace, scope }: Pick<PublicKeys, 'namespace' | 'scope'>,
): Promise<PublicKeys> {
  const keys = keysOf(namespace, scope);
  const { revision, kvs } = await store.range(keys.prefix, { timeoutMs: READ_MS });
  const isPublic = (key: string): boolean =>
    memberName(keys, key) !== null ||
    key.startsWith(drainedKey(keys, '')) ||
    PUBLIC.some((name) => keys[name] === key);
  // The registry also holds the hashes of join tokens.
  const addresses = kvs
    .filter(({ key }) => key === keys.machines)
    .map((kv) => {
      const { machineAddresses, otherSite } = decodeMachines(kv);
      const machines = machineAddresses?.map((address) => ({ address }));
      const site = otherSite && { other: { scope: otherSite.scope } };
      return { ...kv, value: JSON.stringify({ machines, site }) };
    });
  return {
    namespace,
    scope,
    revision,
    kvs: [...kvs.filter(({ key }) => isPublic(key)), ...addresses],
  };
}
