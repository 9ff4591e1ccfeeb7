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
import { Cluster } from './cluster.ts';
import { type Overview, overviewSchema } from './health/overview.ts';
import { askMachine, machineRequest } from './protocol.ts';
import { type Machine, readMachine } from './settings.ts';

const EXIT_WAIT = { limitMs: 10_000, everyMs: 250 };
const RETURN_WAIT = { limitMs: 120_000, everyMs: 250 };
const REGISTRY_MS = 10_000;

type Listed = Pick<Overview['machines'][number], 'name' | 'address' | 'voter'>;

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
  let known: { readonly machines: readonly Listed[]; readonly at: number } | null = null;
  return {
    inspect: (address) => inspect(machine, address),
    async list(options) {
      if (known === null || clock.now() - known.at > REGISTRY_MS)
        known = {
          machines: await listMachines(machine, options?.orLastKnown === true),
          at: clock.now(),
        };
      const voters = known.machines.filter(({ voter }) => voter);
      return await Promise.all(
        known.machines.map(async ({ name, address, voter }) => ({
          name,
          address,
          onlyVoter: voter && voters.length === 1,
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

async function listMachines(machine: Machine, orLastKnown: boolean): Promise<readonly Listed[]> {
  const cluster = new Cluster(await readMachine(machine.layout));
  try {
    const { registry, voters } = await cluster.read();
    return registry.machines.map((one) => ({ ...one, voter: voters.includes(one.address) }));
  } catch (error) {
    if (!orLastKnown) throw error;
    const own = await askMachine(machine, machine.address, SERVICES, { cached: true });
    if (!own.known || own.value.overview.machines.length === 0) throw error;
    return own.value.overview.machines;
  } finally {
    cluster.close();
  }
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
