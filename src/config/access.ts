/** What `tenure.client_networks` and `tenure.dns_names` mean for a cluster. The daemon and tenure-machine both follow it. */
import { ALL_NETWORKS, networkOf, subtract } from '../base/net/networks.ts';
import { isObject, type Tree } from '../base/objects.ts';
import type { ClusterView } from '../core/model/model.ts';
import { upstreamOf } from '../core/situation.ts';
import { type AccessKey, accessSettings } from './schema/access.ts';
import { parseBoolean } from './schema/values.ts';

/** Begins the names of tenure-machine's duties for the proxies, and so identifies their problems. */
export const RESTRICT_CLIENTS = 'apply tenure.client_networks';

export const LOOPBACK: readonly string[] = ['127.0.0.1/32', '::1/128'];

const written = ({ tenure }: Tree, key: AccessKey | 'pgbouncer' | 'pools'): unknown =>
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

/** An adopted cluster's pg_hba relies on the clients' addresses, which the proxies hide. They admit none until there is a list. */
export function proxiesAreClosed(view: ClusterView): boolean {
  return view.adoption !== undefined && accessListOf(view, 'client_networks') === null;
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

/** The keys that are set and not in force. Without a registry, the proxies and certificates are the operator's. */
export function ignoredAccessKeys(
  dynamic: Tree,
  { machineAddresses }: Pick<ClusterView, 'machineAddresses'>,
): { readonly key: AccessKey; readonly why: string }[] {
  return (['client_networks', 'dns_names'] as const).flatMap((key) => {
    const list = accessList(dynamic, key);
    if (list !== null && machineAddresses === undefined)
      return {
        key,
        why: `tenure.${key} works only in a cluster of tenurectl init; ${INSTEAD[key]}`,
      };
    return list === undefined
      ? { key, why: `tenure.${key} is invalid, so its previous value applies` }
      : [];
  });
}

/** Refuses a change that sets one of these keys, `tenure.pgbouncer` or `tenure.pools`, in a hand-written cluster. */
export function accessFaults(
  before: Tree,
  after: Tree,
  view: Pick<ClusterView, 'machineAddresses'>,
): string[] {
  const pools = (tree: Tree): boolean => parseBoolean(written(tree, 'pgbouncer')) === true;
  if (view.machineAddresses === undefined && pools(after) && !pools(before))
    return [
      'tenure.pgbouncer works only in a cluster of tenurectl init; name your own PgBouncer in tenure.poolers',
    ];
  const [was, is] = [before, after].map((tree) => JSON.stringify(written(tree, 'pools') ?? {}));
  if (view.machineAddresses === undefined && is !== was && is !== '{}')
    return ['tenure.pools works only in a cluster of tenurectl init; edit your own pgbouncer.ini'];
  return ignoredAccessKeys(after, view)
    .filter(({ key }) => accessList(after, key) !== undefined)
    .filter(({ key }) => accessList(after, key)?.join() !== accessList(before, key)?.join())
    .map(({ why }) => why);
}

export function narrowingWarnings(before: Tree, after: Tree): string[] {
  const admitted = (tree: Tree): readonly string[] =>
    accessList(tree, 'client_networks') ?? ALL_NETWORKS;
  if (subtract(admitted(before), admitted(after)).length === 0) return [];
  return [
    'tenure.client_networks also applies to load balancers, standby clusters and logical subscribers. Open sessions stay; tenurectl doctor names the direct ones that could not connect again.',
  ];
}
