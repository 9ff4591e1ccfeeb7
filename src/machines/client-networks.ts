/** `tenure.client_networks`: its default, and what this machine's proxies admit. The daemon enforces it for PostgreSQL. */

import { networkInterfaces } from 'node:os';
import { covers, networkOf } from '../base/net/networks.ts';
import {
  accessListOf,
  LOOPBACK,
  machineNetworks,
  proxiesAreClosed,
  RESTRICT_CLIENTS,
} from '../config/access.ts';
import type { AccessKey } from '../config/schema/access.ts';
import type { ClusterView } from '../core/model/model.ts';
import type { Duty, DutyContext } from './duty.ts';
import type { Machine } from './settings.ts';
import { OnChange } from './system/on-change.ts';

export function proxyDuty(
  context: DutyContext,
  proxy: 'HAProxy' | 'PgBouncer',
  apply: (machine: Machine, admitted: Admitted) => Promise<void>,
): Duty {
  const onChange = new OnChange();
  return {
    name: `${RESTRICT_CLIENTS} to ${proxy}`,
    follow: async ({ view }) => {
      const { machine } = context.cluster();
      if (machine.witness || view.config.kind !== 'valid') return;
      const admitted = admittedBy(view);
      const file = proxy === 'HAProxy' ? machine.layout.haproxy : machine.layout.pgbouncer;
      await onChange.run(admitted, [file], () => apply(machine, admitted));
    },
  };
}

function admittedBy(view: ClusterView): Admitted {
  const clients = proxiesAreClosed(view) ? [] : accessListOf(view, 'client_networks');
  if (clients === undefined)
    throw new Error('the list is invalid; correct it with tenurectl edit-config');
  return clients && [...new Set([...clients, ...machineNetworks(view), ...LOOPBACK])];
}

/** Null: every address. */
export type Admitted = readonly string[] | null;

/** A new machine admits only itself until tenure-machine has read the list. */
export function onlyItself({ address }: Machine): Admitted {
  return [networkOf(address) ?? address, ...LOOPBACK];
}

export type AccessValues = Partial<Record<AccessKey, string[] | undefined>>;

/** RFC 1918, 6598 and 4193. */
const PRIVATE_NETWORKS = [
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  'fc00::/7',
];

/** Keeps the Internet from trying passwords, the superuser's among them. */
export function defaultClientNetworks(address: string, subnets: readonly string[]): string[] {
  const own = subnets.filter((one) => covers([one], address) && !covers(PRIVATE_NETWORKS, one));
  return [...new Set([...PRIVATE_NETWORKS, ...own.flatMap((one) => networkOf(one) ?? [])])];
}

export function usualClientNetworks(address: string): string[] {
  const subnets = Object.values(networkInterfaces()).flatMap(
    (list) => list?.flatMap(({ cidr }) => cidr ?? []) ?? [],
  );
  return defaultClientNetworks(address, subnets);
}

/** The keys of `tenure` in a new cluster's `/config`. An adopted server has clients already, and gets no default. */
export function initialAccess({ address, access, cluster }: Machine): AccessValues {
  const usual = cluster.adopted ? undefined : usualClientNetworks(address);
  return { ...access, client_networks: access?.client_networks ?? usual };
}
