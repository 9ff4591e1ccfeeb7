/** Tells `edit-config` how far each database machine has followed `/config`. */

import { Cluster } from '../../machines/cluster.ts';
import { askStatus } from '../../machines/protocol.ts';
import type { Machine } from '../../machines/settings.ts';
import type { MachineProgress } from '../../protocol/machine-services.ts';

export async function machineProgress(machine: Machine): Promise<MachineProgress[]> {
  const cluster = new Cluster(machine);
  const { registry } = await cluster.read().finally(() => cluster.close());
  const databases = registry.machines.filter(({ witness }) => !witness);
  return await Promise.all(
    databases.map(async ({ name, address }) => {
      const first = await askStatus(machine, address);
      // A busy machine can miss the short limit of one request.
      return { name, status: first.known ? first : await askStatus(machine, address) };
    }),
  );
}
