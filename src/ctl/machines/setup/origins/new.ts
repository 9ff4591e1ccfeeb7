/** `tenurectl init` for a new database, which the daemon creates with initdb. */
import type { Machine } from '../../../../machines/settings.ts';
import type { InitOptions } from '../../arguments.ts';
import { checkInitdb, withInitdb } from '../container/initdb.ts';
import { beginWithoutData } from '../first-machine.ts';
import { type Host, startStep } from '../install.ts';
import { awaitPostgresStep, connectStep, firstFilesStep, type Plan, poolerSteps } from './steps.ts';

export async function fromNothing(
  host: Host,
  options: InitOptions,
  existing: Machine | null,
): Promise<Plan> {
  const getsPassword = async (): Promise<boolean> =>
    host.container && (await checkInitdb()) === host.owner.name;
  const { machine, steps } = existing
    ? { machine: existing, steps: [] }
    : await beginWithoutData(host, options, getsPassword);
  const writeFiles = firstFilesStep(host, machine);
  return {
    machine,
    steps: [
      ...steps,
      host.container ? withInitdb(writeFiles, machine) : writeFiles,
      startStep(host, machine),
      awaitPostgresStep(host),
      ...poolerSteps(machine),
      connectStep(host, machine),
    ],
  };
}
