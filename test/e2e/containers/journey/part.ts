/** Runs the parts of the journey, and prints the time of each step. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, it } from 'vitest';
import { leadFromDb1, machines, stopWriter, tutorial } from './cluster.ts';

const STEP_MS = 600_000;
/** For the cluster to be whole again after a step that failed. */
const RECOVERY_MS = 30_000;

/** Whether the previous step has left a cluster to go on with. */
let usable = false;
let beganAt = 0;

function printTime(name: string): void {
  const seconds = ((performance.now() - beganAt) / 1000).toFixed(1);
  process.stderr.write(`${seconds.padStart(6)} s  ${name}\n`);
}

async function printFailure(errors: readonly unknown[]): Promise<void> {
  process.stderr.write(`${[...tutorial.transcript.slice(-2), ...errors].join('\n')}\n`);
  for (const one of machines.all) process.stderr.write(`--- ${one.name}\n${await one.journal()}\n`);
}

/**
 * If a step fails and leaves the cluster broken, the rest of its part is skipped, and the next part gets a new cluster.
 * @param prepare learns whether an earlier part has left a cluster
 */
export function part(
  name: string,
  prepare: (inherited: boolean) => Promise<void>,
  steps: () => void,
): void {
  describe(name, { timeout: STEP_MS }, () => {
    beforeAll(async () => {
      const inherited = usable;
      usable = false;
      beganAt = performance.now();
      await prepare(inherited).catch(async (error: unknown) => {
        await printFailure([error]);
        throw error;
      });
      usable = true;
      printTime(`${name}: preparation`);
    }, STEP_MS);
    beforeEach(({ skip }) => {
      skip(!usable, 'an earlier step failed');
      beganAt = performance.now();
    });
    afterEach(async ({ task }) => {
      if (!usable) return;
      const failed = task.result?.state === 'fail';
      printTime(`${name}: ${task.name}${failed ? ' FAILED' : ''}`);
      if (!failed) return;
      await printFailure(task.result?.errors?.map(({ message }) => message) ?? []);
      usable = await leadFromDb1(RECOVERY_MS).then(
        () => true,
        () => false,
      );
    });
    afterAll(stopWriter);
    steps();
  });
}

/** One step for each of these sections of a page. */
export function types(page: string, ...headings: string[]): void {
  for (const heading of headings) it(heading, () => tutorial.follow(heading, page));
}
