/**
 * The steps of .ci/run share the file FOLDER/plan.
 *   plan.ts make FOLDER COMMIT      chooses the jobs by the variables that .ci/run describes
 *   plan.ts show FOLDER             prints what would run if every job took its recorded time
 *   plan.ts next FOLDER SECONDS     prints the command to run after SECONDS of the run, or nothing at its end
 *   plan.ts end FOLDER [--record]   tells the summary what did not run
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { find, ROOT } from '../../test/support/files.ts';
import type { Skip } from '../../test/support/skips.ts';
import { changesIn } from './changes.ts';
import { chosenJobs, estimateOf, nextBatch, PARTS } from './choice.ts';
import { COMMON_JOBS, type Job, SLOW_JOBS } from './jobs.ts';
import { hasPassedWithItsInputs, isRecorded, record } from './record.ts';

interface Plan {
  /** Null: no limit. */
  readonly seconds: number | null;
  readonly waiting: readonly string[];
  readonly started: readonly string[];
}

const JOBS = [...COMMON_JOBS, ...SLOW_JOBS];
const [command, folder = '', argument] = process.argv.slice(2);

function read(name: string): string {
  try {
    return readFileSync(join(folder, name), 'utf8');
  } catch {
    return '';
  }
}

const write = (name: string, value: unknown): void =>
  writeFileSync(join(folder, name), JSON.stringify(value));

function variable(name: string, allowed: RegExp, text: string): string | undefined {
  const value = process.env[name] || undefined;
  if (value === undefined || allowed.test(value)) return value;
  throw new Error(`${name}: found "${value}"; allowed: ${text}`);
}

function make(): Plan {
  const named = variable('TENURE_CI_PART', new RegExp(`^(${PARTS.join('|')})$`), PARTS.join(', '));
  const part = PARTS.find((one) => one === named);
  const share = variable('TENURE_MUTANT_SHARE', /^\d+\/\d+$/, 'K/N with K from 1 to N');
  const isWhole = share !== undefined || (part !== undefined && part !== 'changed');
  const minutes =
    variable('TENURE_CI_MINUTES', /^([1-9]\d*|all)$/, 'a positive whole number, all') ??
    (isWhole ? 'all' : '35');
  const changed = changesIn(ROOT, process.env.TENURE_CI_BASE || undefined)?.files ?? null;
  const turn = Number.parseInt(argument?.slice(0, 7) ?? '', 16) || 0;
  const waiting = chosenJobs({ part, share, changed, turn }).map(({ name }) => name);
  return { seconds: minutes === 'all' ? null : 60 * Number(minutes), waiting, started: [] };
}

function start(plan: Plan, atSecond: number): { batch: readonly Job[]; after: Plan } {
  const waiting = plan.waiting.flatMap((name) => JOBS.filter((job) => job.name === name));
  const batch = nextBatch(waiting, plan.seconds === null ? null : plan.seconds - atSecond);
  const names = batch.map(({ name }) => name);
  const left = plan.waiting.filter((name) => !names.includes(name));
  return { batch, after: { ...plan, waiting: left, started: [...plan.started, ...names] } };
}

function show(plan: Plan, atSecond = 0): void {
  const { batch, after } = start(plan, atSecond);
  const time = `minute ${String(Math.round(atSecond / 60)).padStart(2)}`;
  for (const job of batch)
    console.log(`${time}: ${job.name}${isRecorded(job) ? '' : ' (no recorded time)'}`);
  if (batch.length > 0) show(after, atSecond + estimateOf(batch));
  else console.log(`${time}: the end, with no time for ${plan.waiting.length} jobs`);
}

function next(plan: Plan): void {
  const { batch, after } = start(plan, Number(argument));
  write('plan', after);
  const [first] = batch;
  if (first === undefined) return;
  const report = first.name.startsWith('test/') ? `files-${plan.started.length}` : first.name;
  console.log(first.by, report, ...batch.flatMap(({ args }) => args));
}

/** Null: the job was started. */
function whyLeftOut(plan: Plan, job: Job): string | null {
  if (plan.started.includes(job.name)) return null;
  if (hasPassedWithItsInputs(job)) return 'it has passed with the same inputs';
  return plan.waiting.includes(job.name) ? 'the time did not allow it' : 'not in this part';
}

/** Null fails the run. */
function whyAbsent(plan: Plan, file: string): string | null {
  const obstacle = read('containers.unavailable').trim();
  if (file.endsWith('.kubernetes.test.ts')) return 'only npm run test:kubernetes runs it';
  if (file.endsWith('.release.test.ts')) return 'only npm run test:release runs it';
  if (file.endsWith('.container.test.ts') && obstacle) return `Docker cannot run here: ${obstacle}`;
  const reasons = JOBS.filter(({ files }) => files.includes(file)).map((job) =>
    whyLeftOut(plan, job),
  );
  return reasons.includes(null) ? null : (reasons[0] ?? null);
}

/** The folder also holds logs. The tests may have run in a copy of the checkout. */
function filesIn(report: string): string[] {
  try {
    const { testResults } = JSON.parse(read(report)) as { testResults: { name: string }[] };
    return testResults.map(({ name }) => name.slice(name.lastIndexOf('/test/') + 1));
  } catch {
    return [];
  }
}

function end(plan: Plan): void {
  const reports = readdirSync(folder);
  const ran = new Set(reports.flatMap(filesIn));
  const absent = find('test/**/*.{test,spec}.*').filter((file) => !ran.has(file));
  const fileless = JOBS.filter(
    ({ name, files }) => files.length === 0 && !plan.started.includes(name),
  );
  write('absent.skips', [
    ...absent.map(
      (file): Skip => ({ file, test: 'the whole file', reason: whyAbsent(plan, file) }),
    ),
    ...fileless.map(
      (job): Skip => ({ file: job.name, test: 'the whole job', reason: whyLeftOut(plan, job) }),
    ),
  ]);
  if (argument !== '--record') return;
  // The files of the other reports ran on other versions.
  const times = reports.filter((name) =>
    /^(jobs|rest|quick|files-\d+)(\.again)?\.times$/.test(name),
  );
  const lines = times.flatMap((name) => read(name).split('\n').filter(Boolean));
  record(Object.assign({}, ...lines.map((line) => JSON.parse(line))));
}

try {
  if (command === 'make') write('plan', make());
  else {
    const plan: Plan = JSON.parse(read('plan'));
    if (command === 'show') show(plan);
    else if (command === 'next') next(plan);
    else end(plan);
  }
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 2;
}
