/** `tenurectl init --adopt` for the volume of a stopped postgres container. */
import { usualClientNetworks } from '../../../../machines/client-networks.ts';
import type { Machine } from '../../../../machines/settings.ts';
import type { InitOptions } from '../../arguments.ts';
import { restartStep } from '../adopt.ts';
import { moveStep, recordStep } from '../container/adopt-volume.ts';
import { inspectVolume } from '../container/inspect-volume.ts';
import { beginWithData } from '../first-machine.ts';
import { type Host, startStep } from '../install.ts';
import { awaitPostgresStep, connectStep, firstFilesStep, type Plan, poolerSteps } from './steps.ts';

export async function fromVolume(
  host: Host,
  options: InitOptions,
  existing: Machine | null,
): Promise<Plan> {
  const { machine, steps, found } = await beginWithData(host, options, existing, {
    runs: false,
    // The image's rule admits every address, and relied on Docker's network for the rest.
    usualClients: usualClientNetworks,
    inspect: (planned) => inspectVolume(host, planned, options),
  });
  return {
    machine,
    steps: [
      ...steps,
      ...(found ? [recordStep(host, found)] : []),
      firstFilesStep(host, machine, found?.adopted),
      moveStep(host, machine),
      startStep(host, machine),
      awaitPostgresStep(host),
      restartStep(machine),
      ...poolerSteps(machine),
      connectStep(host, machine),
    ],
  };
}
