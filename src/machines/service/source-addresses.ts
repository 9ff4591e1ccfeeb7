/** A machine with several addresses may connect from another than `--address`, which the others must admit too. */

import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { covers } from '../../base/net/networks.ts';
import { LOOPBACK } from '../../config/access.ts';
import type { Cluster } from '../cluster.ts';
import type { Duty, DutyContext } from '../duty.ts';
import { withFields } from '../registry.ts';
import type { Machine } from '../settings.ts';
import { OnChange } from '../system/on-change.ts';
import { gatewayAddress } from '../system/own-address.ts';

/** Connecting a UDP socket looks up the route, and sends nothing. Null: there is no route. */
async function sourceAddressFor(host: string, port: number): Promise<string | null> {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  try {
    socket.connect(port, host);
    await once(socket, 'connect');
    return socket.address().address;
  } catch {
    return null;
  } finally {
    socket.close();
  }
}

/** @param before those in the registry, which stay while a host has no route */
export async function sourcesFor(
  { address, ports, published }: Machine,
  hosts: readonly string[],
  before: readonly string[] = [],
  sourceFor = sourceAddressFor,
): Promise<string[]> {
  const found = published
    ? [await gatewayAddress()]
    : await Promise.all(hosts.map((host) => sourceFor(host, ports.postgres)));
  return [...new Set(found.flatMap((one) => one ?? before))]
    .filter((one) => !covers([address, ...LOOPBACK], one))
    .sort();
}

export async function registerSources(
  cluster: Cluster,
  hosts: readonly string[],
  before: readonly string[] = [],
  sourceFor = sourceAddressFor,
): Promise<void> {
  const { address } = cluster.machine;
  const sources = await sourcesFor(cluster.machine, hosts, before, sourceFor);
  if (sources.join() === before.join()) return;
  await cluster.update(({ registry }) => withFields(registry, address, { sources }));
}

export function sourceAddressesDuty(context: DutyContext, sourceFor = sourceAddressFor): Duty {
  const onChange = new OnChange();
  return {
    name: "register this machine's source addresses",
    follow: async ({ registry: { machines, site } }) => {
      const cluster = context.cluster();
      const hosts = [...machines, ...(site?.other.machines ?? [])].map(({ address }) => address);
      const before = machines.find(({ address }) => address === cluster.machine.address)?.sources;
      await onChange.run([hosts, before], [], () =>
        registerSources(cluster, hosts, before, sourceFor),
      );
    },
  };
}
