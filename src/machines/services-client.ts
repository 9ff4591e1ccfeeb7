/** Inspects and restarts the services of any machine through its tenure-machine. */

import * as z from 'zod';
import { clock } from '../base/clock.ts';
import { pollUntil } from '../base/wait.ts';
import {
  type MachineServices,
  type Obstacle,
  obstacleSchema,
  restartRequestSchema,
  SERVICE_TITLES,
  type ServiceName,
  type ServiceReport,
  serviceReportSchema,
} from '../protocol/machine-services.ts';
import { Cluster, type Snapshot } from './cluster.ts';
import { overviewSchema } from './health/overview.ts';
import { askMachine, machineRequest } from './protocol.ts';
import { type Machine, readMachine } from './settings.ts';

const EXIT_WAIT = { limitMs: 10_000, everyMs: 250 };
const RETURN_WAIT = { limitMs: 120_000, everyMs: 250 };
const REGISTRY_MS = 10_000;

export const SERVICES = machineRequest(
  '/services',
  z.object({ cached: z.boolean().default(false) }),
  serviceReportSchema.extend({ overview: overviewSchema() }),
  8000,
);
export const RESTART = machineRequest(
  '/restart',
  restartRequestSchema,
  z.object({ obstacle: obstacleSchema.nullable() }),
  60_000,
);

export function machineServices(
  machine: Machine,
): MachineServices & { inspect(address: string): Promise<ServiceReport> } {
  let known: { readonly snapshot: Snapshot; readonly at: number } | null = null;
  return {
    inspect: (address) => inspect(machine, address),
    async list() {
      if (known === null || clock.now() - known.at > REGISTRY_MS) {
        const cluster = new Cluster(await readMachine(machine.layout));
        known = { snapshot: await cluster.read().finally(() => cluster.close()), at: clock.now() };
      }
      const { registry, voters } = known.snapshot;
      return await Promise.all(
        registry.machines.map(async ({ name, address }) => ({
          name,
          address,
          onlyVoter: voters.length === 1 && voters[0] === address,
          ...(await inspect(machine, address)),
        })),
      );
    },
    async restart(address, request) {
      const answer = await askMachine(machine, address, RESTART, request);
      if (!answer.known) return { why: answer.why, temporary: !answer.isRefusal };
      const { obstacle } = answer.value;
      if (obstacle === null && request.service === 'machine' && !request.dryRun)
        await waitForExit(machine, address, request.instance);
      return obstacle;
    },
  };
}

/** tenure-machine exits after its answer. A caller that still saw it would repeat the request, and get a reset. */
async function waitForExit(machine: Machine, address: string, instance: string): Promise<void> {
  await pollUntil(clock, EXIT_WAIT, async () =>
    (await inspect(machine, address)).services.every((one) => one.instance !== instance),
  );
}

async function inspect(machine: Machine, address: string): Promise<ServiceReport> {
  const answer = await askMachine(machine, address, SERVICES, {});
  return answer.known ? answer.value : failedReport(answer.why);
}

export function failedReport(why: string): ServiceReport {
  return { services: [], error: `its tenure-machine does not answer (${why})` };
}

/** Returns when the service serves again, or at once if it does not run. @throws Error with the cause */
export async function restartAndWait(
  machine: Machine,
  address: string,
  service: ServiceName,
  off: string[] = [],
): Promise<void> {
  const services = machineServices(machine);
  let instance: string | undefined;
  const away = { why: 'it has not come back', temporary: true };
  const advance = async (): Promise<Obstacle | null> => {
    const { error, services: running } = await services.inspect(address);
    if (error !== undefined) return { why: error, temporary: true };
    const now = running.find((one) => one.service === service);
    instance ??= now?.instance;
    if (instance === undefined || (now === undefined && service === 'haproxy-sessions'))
      return null;
    if (now?.instance !== instance) return now?.ready ? null : away;
    return (await services.restart(address, { service, instance, off })) ?? away;
  };
  const obstacle = await pollUntil(clock, RETURN_WAIT, advance, (found) => !found?.temporary);
  if (obstacle !== null)
    throw new Error(`cannot restart ${SERVICE_TITLES[service]} on ${address}: ${obstacle.why}`);
}
