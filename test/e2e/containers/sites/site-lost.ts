/** Follows the runbook for a lost site. */
import { waitFor } from '../../../support/lab/index.ts';
import type { Machine } from '../machines.ts';
import type { Tutorial } from '../tutorial.ts';

const PAGE = 'incidents/site-lost';

/**
 * @param promote types `promote-cluster` on `survivor`, and confirms it
 * @returns the output of that command
 */
export async function followSiteLost(
  tutorial: Tutorial,
  survivor: Machine,
  promote: () => Promise<string>,
): Promise<string> {
  for (const step of tutorial.steps('Find the cause', PAGE)) {
    const report = async () => tutorial.check(step, (await survivor.type(step.command)).output);
    await waitFor(step.command, 120_000, report, 2000);
  }
  const printed = await promote();
  for (const step of tutorial.steps('Promote the second site', PAGE)) tutorial.check(step, printed);
  return printed;
}
