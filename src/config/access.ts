/** What `tenure.client_networks` and `tenure.dns_names` mean for a cluster. The daemon and tenure-machine both follow it. */
import { networkOf } from '../base/net/networks.ts';
import { isObject } from '../base/objects.ts';
import type { ClusterView } from '../core/model/model.ts';
import { upstreamOf } from '../core/situation.ts';
import type { Tree } from './merge.ts';
import { type AccessKey, accessSettings } from './schema/access.ts';

export const LOOPBACK: readonly string[] = ['127.0.0.1/32', '::1/128'];

const written = ({ tenure }: Tree, key: AccessKey): unknown =>
  (isObject(tenure) ? tenure[key] : undefined) ?? undefined;

/** Null: the key is absent. Undefined: its value is invalid, so the previous one stays in force. */
export function accessList(dynamic: Tree, key: AccessKey): readonly string[] | null | undefined {
  const value = written(dynamic, key);
  return value === undefined ? null : accessSettings[key].safeParse(value).data;
}

/** As {@link accessList}, and also undefined while `/config` is missing or unreadable. */
export function accessListOf(
  { config }: ClusterView,
  key: AccessKey,
): readonly string[] | null | undefined {
  return config.kind === 'valid' ? accessList(config.values, key) : undefined;
}

/**
 * The addresses of the cluster's machines, as networks. Members count too, because a registry that etcd has lost is
 * rebuilt one machine at a time.
 */
export function machineNetworks(view: ClusterView): string[] {
  const members = view.members
    .filter(({ name }) => !view.removedMembers?.includes(name))
    .flatMap((member) => upstreamOf(member)?.host ?? []);
  const addresses = [...(view.machineAddresses ?? []), ...members];
  return [...new Set(addresses.flatMap((address) => networkOf(address) ?? []))].sort();
}

const INSTEAD: Readonly<Record<AccessKey, string>> = {
  client_networks: 'restrict the clients in postgresql.pg_hba and in your proxies',
  dns_names: 'put the names into your own certificates',
};

/** One line for each of these keys that a change sets in a cluster whose proxies and certificates are the operator's. */
export function accessFaults(
  before: Tree,
  after: Tree,
  { machineAddresses }: Pick<ClusterView, 'machineAddresses'>,
): string[] {
  if (machineAddresses !== undefined) return [];
  return (['client_networks', 'dns_names'] as const)
    .filter((key) => written(after, key) !== undefined)
    .filter((key) => JSON.stringify(written(after, key)) !== JSON.stringify(written(before, key)))
    .map((key) => `tenure.${key} works only in a cluster of tenurectl init; ${INSTEAD[key]}`);
}
