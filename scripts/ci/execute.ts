/** Runs one job, and reads what it has reported. */
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { ROOT } from '../../test/support/files.ts';
import { HARMLESS_EXIT_CODE } from '../../test/support/lab/failures.ts';
import { type FileResult, failedResult } from '../../test/support/results.ts';
import type { Job } from './jobs.ts';

export interface Outcome {
  readonly results: readonly FileResult[];
  readonly seconds: number;
  /** Null: this machine has no cgroups of version 2. */
  readonly cpuSeconds: number | null;
  readonly programs: readonly string[];
}

const CGROUPS = ['/sys/fs/cgroup/unified', '/sys/fs/cgroup'].find((path) =>
  existsSync(`${path}/cpu.stat`),
);

/**
 * Enters the job's cgroup, and stops the job when the runner dies, even by SIGKILL. The job writes its log itself,
 * because a pipe to the dead runner would kill it before it has stopped its servers.
 */
const WRAPPER = `[ -z "$1" ] || echo 0 > "$1/cgroup.procs"
[ -z "$2" ] || exec > "$2"
trap 'trap - TERM; kill 0' TERM
bash -c "$0" 2>&1 & wait $!`;

const linesOf = (file: string): string[] =>
  existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean) : [];

/** Without a cgroup of its own, a job is charged with the processor time of the whole machine. */
function newCgroup({ inContainers }: Job): string {
  try {
    return inContainers || !CGROUPS ? '' : mkdtempSync(`${CGROUPS}/tenure-job-`);
  } catch {
    return ''; // only root may create one
  }
}

const cpuSecondsOf = (cgroup: string): number =>
  Number(linesOf(`${cgroup || CGROUPS}/cpu.stat`)[0]?.split(' ')[1]) / 1e6;

/** @param log gets the job's output; without it, the output goes to the terminal */
export async function execute(job: Job, log?: string): Promise<Outcome> {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-job-'));
  chmodSync(folder, 0o777); // the tests run as an unprivileged user
  const report = join(folder, 'report');
  const cgroup = newCgroup(job);
  const [began, cpuBefore] = [performance.now(), cpuSecondsOf(cgroup)];
  const wrapped = ['--pdeathsig', 'TERM', 'bash', '-c', WRAPPER, job.command, cgroup, log ?? ''];
  const { exitCode } = await execa('setpriv', wrapped, {
    cwd: ROOT,
    env: { TENURE_TEST_REPORT: report, TENURE_MUTANT_SHARE: undefined },
    stdio: ['ignore', 'inherit', 'inherit'],
    detached: true,
    reject: false,
  });
  const seconds = Math.ceil((performance.now() - began) / 1000);
  const cpuSeconds = CGROUPS ? Math.round(cpuSecondsOf(cgroup) - cpuBefore) : null;

  const results = linesOf(`${report}.results`).map((line): FileResult => JSON.parse(line));
  const absent = job.files.filter((file) => !results.some((one) => one.file === file));
  const [noDocker] = linesOf(`${report}.unavailable`);
  const printed = log !== undefined && linesOf(log).some((line) => line.startsWith('VIOLATION'));
  const fail = (cause: string, violation = false): number =>
    results.push({ ...failedResult(job.name, cause), violation });
  if (noDocker !== undefined) fail(`Docker cannot run here: ${noDocker}`);
  else if (exitCode !== 0 && results.every(({ failures }) => failures.length === 0))
    fail(`exit code ${exitCode}`, printed && exitCode !== HARMLESS_EXIT_CODE);
  else if (absent.length > 0) fail(`${absent[0]} did not run`);
  else if (exitCode === 0 && results.length > 0 && results.every(({ passed }) => passed === 0))
    fail('no test ran');

  const programs = [
    ...new Set([`Node.js ${process.versions.node}`, ...linesOf(`${report}.programs`)]),
  ];
  rmSync(folder, { recursive: true, force: true });
  if (cgroup && linesOf(`${cgroup}/cgroup.procs`).length === 0) rmdirSync(cgroup);
  return { results, seconds, cpuSeconds, programs };
}
