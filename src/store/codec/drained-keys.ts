/** Names and values of `tenure/drained/<name>`. */
import { isObject } from '../../base/objects.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { KeyValue } from '../keyvalue.ts';
import type { Keys } from './keys.ts';

export function drainedKey({ base }: Keys, name: string): string {
  return `${base}/tenure/drained/${name}`;
}

/** A key with an unreadable value counts too, because its machine may be about to be switched off. */
export function decodeDrained(keys: Keys, kvs: readonly KeyValue[]): Pick<ClusterView, 'drained'> {
  const prefix = drainedKey(keys, '');
  const drained = kvs
    .filter(({ key }) => key.startsWith(prefix))
    .map(({ key, value }) => {
      const parsed = parseJson(value);
      const { since, etcd, recovering } = isObject(parsed) ? parsed : {};
      return {
        name: key.slice(prefix.length),
        since: typeof since === 'string' ? since : null,
        etcd: Array.isArray(etcd) ? etcd.map(String) : null,
        ...(recovering === true && { recovering: true as const }),
      };
    });
  return drained.length > 0 ? { drained } : {};
}
