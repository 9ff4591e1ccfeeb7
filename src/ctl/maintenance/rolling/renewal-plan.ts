/** Adds the machines' services to the plan of a rolling restart, after each machine has checked that they can restart. */

import type { Clock } from '../../../base/clock.ts';
import { pollUntil } from '../../../base/wait.ts';
import {
  type MachineReport,
  type MachineServices,
  SERVICE_TITLES,
} from '../../../protocol/machine-services.ts';
import type { Renewal } from './model.ts';
import type { RollingPlan } from './plan.ts';
import { renewalsOf, titleOf, uncheckedMachines } from './renewals.ts';

const START_MS = 10_000;
const POLL_MS = 500;

/** A package upgrade just before the command has restarted tenure-machine. */
async function listPatiently(
  services: MachineServices,
  clock: Clock,
): Promise<readonly MachineReport[]> {
  return await pollUntil(
    clock,
    { everyMs: POLL_MS, limitMs: START_MS },
    () => services.list(),
    (machines) => machines.every(({ error }) => !error),
  );
}

/** An etcd member that cannot be spared is left out, so that a lost machine does not prevent the other restarts. */
export async function withRenewals(
  plan: RollingPlan,
  services: MachineServices,
  pendingOnly: boolean,
  clock: Clock,
): Promise<RollingPlan> {
  const machines = await listPatiently(services, clock);
  const [renewals, skipped, problems]: [Renewal[], string[], string[]] = [[], [], []];
  for (const machine of machines)
    for (const renewal of renewalsOf([machine], pendingOnly)) {
      const { service, instance } = renewal;
      const check = () => services.restart(machine.address, { service, instance, dryRun: true });
      // The check is tried twice, so that one slow answer from etcd does not exclude a service.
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
