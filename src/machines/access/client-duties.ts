/** Enforces `tenure.client_networks` on this machine's proxies. The daemon does so for PostgreSQL. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { covers } from '../../base/net/networks.ts';
import { accessListOf, LOOPBACK, machineNetworks, RESTRICT_CLIENTS } from '../../config/access.ts';
import type { ClusterView } from '../../core/model/model.ts';
import type { Duty, DutyContext } from '../service/duty.ts';
import type { Machine } from '../settings.ts';
import type { Admitted } from './client-files.ts';
import { HaproxyClients } from './haproxy-clients.ts';
import { OnChange } from './on-change.ts';
import { restrictPgBouncer } from './pgbouncer-clients.ts';

function proxyDuty(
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
  const clients = accessListOf(view, 'client_networks');
  if (clients === undefined)
    throw new Error('the list is invalid; correct it with tenurectl edit-config');
  return clients && [...new Set([...clients, ...machineNetworks(view), ...LOOPBACK])];
}

export function haproxyClientsDuty(context: DutyContext): Duty {
  const haproxy = new HaproxyClients(context.log);
  return proxyDuty(context, 'HAProxy', (machine, admitted) => haproxy.apply(machine, admitted));
}

export function pgbouncerClientsDuty(context: DutyContext): Duty {
  return proxyDuty(context, 'PgBouncer', ({ layout }, admitted) =>
    restrictPgBouncer(layout, admitted, context.requestReload),
  );
}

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

/** A machine with several addresses may connect from another than `--address`, which the others must admit too. */
export function sourceAddressesDuty(context: DutyContext, sourceFor = sourceAddressFor): Duty {
  const onChange = new OnChange();
  return {
    name: "register this machine's source addresses",
    follow: async ({ registry }) => {
      const cluster = context.cluster();
      const { address, ports } = cluster.machine;
      const hosts = registry.machines.map((one) => one.address);
      const before = registry.machines.find((one) => one.address === address)?.sources ?? [];
      await onChange.run([hosts, before], [], async () => {
        const found = await Promise.all(hosts.map((host) => sourceFor(host, ports.postgres)));
        const sources = [...new Set(found.flatMap((one) => one ?? before))]
          .filter((one) => !covers([address, ...LOOPBACK], one))
          .sort();
        if (sources.join() === before.join()) return;
        await cluster.update(({ registry: now }) => ({
          ...now,
          machines: now.machines.map((one) =>
            one.address === address ? { ...one, sources } : one,
          ),
        }));
      });
    },
  };
}
