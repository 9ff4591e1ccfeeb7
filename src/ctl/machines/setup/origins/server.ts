/** `tenurectl init --adopt` for a running server that no daemon manages. */
import type { Machine } from '../../../../machines/settings.ts';
import type { InitOptions } from '../../arguments.ts';
import { inspectServer, prepareStep, restartStep } from '../adopt.ts';
import { beginWithData } from '../first-machine.ts';
import { type Host, startStep } from '../install.ts';
import { awaitPostgresStep, connectStep, firstFilesStep, type Plan, poolerSteps } from './steps.ts';

export async function fromServer(
  host: Host,
  options: InitOptions,
  existing: Machine | null,
): Promise<Plan> {
  const { machine, steps, found } = await beginWithData(host, options, existing, {
    runs: true,
    inspect: ({ address }) => inspectServer(host, address, options.dsn),
  });
  return {
    machine,
    steps: [
      ...steps,
      firstFilesStep(host, machine, found?.adopted),
      prepareStep(host, machine),
      startStep(host, machine),
      awaitPostgresStep(host),
      restartStep(machine),
      ...poolerSteps(machine),
      connectStep(host, machine),
    ],
  };
}
