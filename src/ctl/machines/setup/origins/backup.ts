/** `tenurectl init --restore-from`. The restore is among the first steps, so that machine.yml never precedes the data. */
import type { Machine } from '../../../../machines/settings.ts';
import type { InitOptions } from '../../arguments.ts';
import { beginWithoutData } from '../first-machine.ts';
import { type Host, startStep } from '../install.ts';
import { awaitPostgresStep, connectStep, firstFilesStep, type Plan } from './steps.ts';

export async function fromBackup(
  host: Host,
  options: InitOptions,
  existing: Machine | null,
): Promise<Plan> {
  const { machine, steps } = existing
    ? { machine: existing, steps: [] }
    : await beginWithoutData(host, options);
  return {
    machine,
    steps: [
      ...steps,
      firstFilesStep(host, machine),
      startStep(host, machine),
      awaitPostgresStep(host),
      connectStep(host, machine),
    ],
  };
}
