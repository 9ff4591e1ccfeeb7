/** Adds the machines' services to the plan of a rolling restart, after each machine has checked that they can restart. */
import {
  type MachineReport,
  type MachineServices,
  SERVICE_TITLES,
} from '../../machine-services.ts';
import type { Renewal } from './model.ts';
import type { RollingPlan } from './plan.ts';
import { renewalsOf, titleOf, uncheckedMachines } from './renewals.ts';

/** An etcd member that cannot be spared is left out, so that a lost machine does not prevent the other restarts. */
export async function withRenewals(
  plan: RollingPlan,
  services: MachineServices,
  pendingOnly: boolean,
): Promise<RollingPlan> {
  const machines = await services.list();
  const [renewals, skipped, problems]: [Renewal[], string[], string[]] = [[], [], []];
  for (const machine of machines)
    for (const renewal of renewalsOf([machine], pendingOnly)) {
      const { service, instance } = renewal;
      const check = () => services.restart(machine.address, { service, instance, dryRun: true });
      const obstacle = (await check()) && (await check());
      if (obstacle === null) renewals.push(renewal);
      else if (obstacle.temporary) skipped.push(`${titleOf(renewal)} is left out: ${obstacle.why}`);
      else problems.push(`cannot restart ${titleOf(renewal)}: ${obstacle.why}`);
    }
  const warnings = [...skipped, ...uncheckedMachines(machines), ...effectsOf(renewals, machines)];
  const renews = renewals.length > 0;
  return {
    state: { ...plan.state, renewals, skipped },
    lines: [
      ...(plan.idle && renews ? ['PostgreSQL keeps running on all members.'] : plan.lines),
      ...(renews ? ['These services are renewed, one at a time:'] : []),
      ...[...Map.groupBy(renewals, ({ name }) => name)].map(
        ([name, own]) => `  ${name}: ${own.map(textOf).join(', ')}`,
      ),
      ...warnings.map((warning) => `Warning: ${warning}.`),
    ],
    problems: [...plan.problems, ...problems],
    idle: plan.idle && !renews,
  };
}

const textOf = ({ service, reason }: Renewal): string =>
  `${SERVICE_TITLES[service]}${reason === 'requested' ? '' : ` (${reason})`}`;

function effectsOf(renewals: readonly Renewal[], machines: readonly MachineReport[]): Set<string> {
  const effects = renewals.flatMap(({ name, service }) => {
    if (service === 'pgbouncer') return "PgBouncer's clients must reconnect";
    if (service.startsWith('haproxy')) return "HAProxy's clients must reconnect";
    return service === 'etcd' && machines.some((one) => one.name === name && one.onlyVoter)
      ? `${name} has etcd's only voter, so no failover is possible for some seconds`
      : [];
  });
  return new Set(effects);
}
