/** `tenurectl init --restore-from`. The restore is among the first steps, so that machine.yml never precedes the data. */
import type { Machine } from '../../../../machines/settings.ts';
import type { Step } from '../../../../procedures/step-list.ts';
import type { InitOptions } from '../../arguments.ts';
import { finishRebuild } from '../../reindex.ts';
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
      withRebuild(awaitPostgresStep(host), host, machine),
      connectStep(host, machine),
    ],
  };
}

/** The backup may be from a machine with other collation versions. */
function withRebuild(step: Step, { terminal }: Host, machine: Machine): Step {
  const run = async (): Promise<void> => {
    await step.run();
    await finishRebuild(terminal, machine);
  };
  return { ...step, run };
}
