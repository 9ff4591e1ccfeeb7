/** Enforces `tenure.client_networks` on this machine's proxies. The daemon does so for PostgreSQL. */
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
