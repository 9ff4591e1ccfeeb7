/** Types a section of a runbook in docs/incidents. */
import { waitFor } from '../../../support/lab/index.ts';
import { fill } from '../transcript.ts';
import { machines, PATIENTLY, tutorial } from './cluster.ts';

/** These change nothing, so a reader would repeat them until the state has settled. `doctor` exits with 1 in an incident. */
const REPORTS = /tenurectl (doctor|why|history|list|member list)$|^pg_isready |'SHOW /;
/** The runbooks show these without `--force`, so that the reader is asked first. */
const ASKS = /tenurectl (failover|reinit|revert-config|recover$|backup restore)/;

interface Adaptation {
  /** Returns what to type. */
  readonly command?: (line: string) => string;
  /** A machine of the page, and the one that plays its part in this run. */
  readonly playedBy?: readonly [shown: string, actual: string];
  /** A machine of the page whose commands are left out. */
  readonly without?: string;
}

export async function followRunbook(
  page: string,
  heading: string,
  { command = (line) => line, playedBy, without }: Adaptation = {},
): Promise<void> {
  for (const step of tutorial.steps(heading, page)) {
    if (step.machine === without) continue;
    const machine = machines.get(step.machine === playedBy?.[0] ? playedBy[1] : step.machine);
    const line = command(fill(step.command, tutorial.values));
    const check = (output: string): true =>
      tutorial.check(step, playedBy ? output.replaceAll(playedBy[1], playedBy[0]) : output);
    if (REPORTS.test(line)) {
      const report = async () => check((await machine.type(line)).output);
      await waitFor(line, PATIENTLY.timeout, report, 2000);
    } else check(await machine.run(ASKS.test(line) ? `${line} --force` : line));
  }
}
