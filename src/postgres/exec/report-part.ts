/** Collects this machine's part of `tenurectl report` in a child process, so that neither large logs nor a hung disk delay the caller. */
import { packageFile } from '../../base/assets.ts';
import { clock } from '../../base/clock.ts';
import { lastLines, run } from './run.ts';

export const REPORT_PART_MS = 50_000;

export interface PartRequest {
  /** The daemon's configuration, or a witness's machine.yml. Absent: the environment alone. */
  readonly configFile: string | undefined;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly queryText: boolean;
  /** The lines that the daemon keeps in memory. */
  readonly daemonLog?: string;
}

let running = false;

/** @throws Error the collection failed, or another one is running */
export async function runReportPart(request: PartRequest): Promise<{ gzip: string }> {
  if (running) throw new Error('another report is being collected; try again in a minute');
  running = true;
  const { stdout, stderr, notStarted, timedOut, signal } = await run({
    file: packageFile('bin/tenurectl') ?? 'tenurectl',
    args: ['__report-part'],
    env: process.env.TENURE_NODE ? { TENURE_NODE: process.env.TENURE_NODE } : {},
    input: JSON.stringify(request),
    clock,
    timeoutMs: REPORT_PART_MS,
    keptBytes: 1024 * 1024,
  }).finally(() => {
    running = false;
  });
  // A hung disk can keep the child from exiting after it has printed its line.
  if (stdout.endsWith('\n')) return { gzip: stdout.trim() };
  const cause = notStarted ?? (timedOut ? 'timeout' : signal);
  throw new Error(`the collection failed${cause ? `: ${cause}` : lastLines(stderr)}`);
}
