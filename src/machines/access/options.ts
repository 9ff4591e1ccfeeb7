/** `init --client-networks` and `--dns-name`. */
import { networkInterfaces } from 'node:os';
import { covers, networkOf } from '../../base/net/networks.ts';
import { type AccessKey, accessSettings } from '../../config/schema/access.ts';
import type { InitOptions } from '../../ctl/machine-commands.ts';
import { invalid } from '../commands/arguments.ts';
import type { Machine } from '../settings.ts';

export type AccessValues = Partial<Record<AccessKey, string[] | undefined>>;

/** RFC 1918, 6598 and 4193. */
const PRIVATE_NETWORKS = [
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  'fc00::/7',
];

export function listFrom(
  option: string,
  key: AccessKey,
  text: string | undefined,
): string[] | undefined {
  const { data, error } = accessSettings[key].safeParse(text);
  if (error !== undefined) throw invalid(option, text ?? '', error.issues[0]?.message ?? '');
  return data && [...data];
}

export function accessFrom({
  clientNetworks,
  dnsName,
}: Pick<InitOptions, 'clientNetworks' | 'dnsName'>): AccessValues {
  return {
    client_networks:
      clientNetworks === 'none'
        ? []
        : listFrom('--client-networks', 'client_networks', clientNetworks),
    dns_names: listFrom('--dns-name', 'dns_names', dnsName),
  };
}

/** Keeps the Internet from trying passwords, the superuser's among them. */
export function defaultClientNetworks(address: string, subnets: readonly string[]): string[] {
  const own = subnets.filter((one) => covers([one], address) && !covers(PRIVATE_NETWORKS, one));
  return [...new Set([...PRIVATE_NETWORKS, ...own.flatMap((one) => networkOf(one) ?? [])])];
}

/** The keys of `tenure` in a new cluster's `/config`. An adopted server has clients already, and gets no default. */
export function initialAccess({ address, access, cluster }: Machine): AccessValues {
  const subnets = Object.values(networkInterfaces()).flatMap(
    (list) => list?.flatMap(({ cidr }) => cidr ?? []) ?? [],
  );
  const usual = cluster.adopted ? undefined : defaultClientNetworks(address, subnets);
  return { ...access, client_networks: access?.client_networks ?? usual };
}
