/** npm run ledger and npm run ledger:check. See docs/contributing/testing.md#the-ledger. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { shareOf } from '../../test/mutants/share.ts';
import { LEDGER, ROOT } from '../../test/support/files.ts';
import { execute } from './execute.ts';
import { JOBS, type Job } from './jobs.ts';
import { keysIn } from './keys.ts';
import { BLOCKED, entryAfter, missingIn, readLedger, writeLedger } from './ledger.ts';

function positive(text: string): number {
  if (!(Number(text) > 0)) throw new InvalidArgumentError('Allowed: a positive number.');
  return Number(text);
}

const program = new Command('npm run ledger --')
  .description('Runs the jobs that lack a pass, and records each as it ends.')
  .argument('[text...]', 'only the jobs whose name contains one of these')
  .option('--exact', 'only the jobs with exactly these names')
  .option('--check', 'run nothing: list what is missing, and fail unless nothing is')
  .option('--minutes <n>', 'start no job that, by its last time, would end later', positive)
  .option('--at-once <n>', 'run at most this many jobs side by side', positive, 3)
  .option('--shard <k/n>', 'only every Nth job, starting with the Kth')
  .option('--again', 'also run the jobs that have a pass')
  .parse();
interface Options {
  exact?: true;
  check?: true;
  minutes?: number;
  atOnce: number;
  shard?: string;
  again?: true;
}
const options = program.opts<Options>();

function chosenJobs(): readonly Job[] {
  const texts = program.args;
  const matches = ({ name }: Job, text: string): boolean =>
    options.exact ? name === text : name.includes(text);
  const unknown = texts.find((text) => !JOBS.some((job) => matches(job, text)));
  if (unknown !== undefined)
    program.error(`error: no job has "${unknown}" ${options.exact ? 'as' : 'in'} its name`);
  const isNamed = (job: Job): boolean => texts.some((text) => matches(job, text));
  try {
    return shareOf(texts.length > 0 ? JOBS.filter(isNamed) : JOBS, options.shard);
  } catch (error) {
    return program.error(`error: ${(error as Error).message}`);
  }
}

const chosen = chosenJobs();
const keyOf = keysIn(ROOT);
const keys = new Map(JOBS.map((job) => [job, keyOf(job)]));

/** @returns whether the job has passed */
async function runAndRecord(job: Job): Promise<boolean> {
  const log = `.ci/logs/${job.name.replaceAll(/[/:]/g, '-')}.log`;
  const key = keysIn(ROOT)(job);
  const outcome = await execute(job, join(ROOT, log));
  const ledger = readLedger(LEDGER);
  const entry = entryAfter(ledger[job.name], key, outcome);
  // A result belongs to no key if the job's inputs were edited while it ran.
  const isValid = keysIn(ROOT)(job) === key;
  if (isValid) writeLedger(LEDGER, { ...ledger, [job.name]: entry }, JOBS);
  else console.log(`NOT RECORDED, because its inputs have changed: ${job.name}`);
  const times = `${entry.seconds} s, ${entry.cpuSeconds} s of CPU`;
  if (entry.passed) console.log(`passed ${job.name} (${times})`);
  else console.log(`FAILED ${job.name} (${times}): ${entry.failure}; see ${log}`);
  return entry.passed && isValid;
}

async function run(): Promise<boolean> {
  const ledger = readLedger(LEDGER);
  const missing = missingIn(ledger, keys);
  const secondsOf = ({ name }: Job): number => ledger[name]?.seconds ?? 0;
  // A job that has failed comes last, so that it cannot use up the time of every run.
  const hasFailed = (job: Job): number => Number(missing.get(job)?.startsWith('failed') ?? false);
  let waiting = chosen
    .filter((job) => (options.again || missing.has(job)) && missing.get(job) !== BLOCKED)
    .sort(
      (a, b) => hasFailed(a) - hasFailed(b) || b.atOnce - a.atOnce || secondsOf(b) - secondsOf(a),
    );
  const endMs = performance.now() + 60_000 * (options.minutes ?? Number.POSITIVE_INFINITY);
  const running = new Map<Job, Promise<void>>();
  let passed = chosen.every((job) => missing.get(job) !== BLOCKED);
  mkdirSync(join(ROOT, '.ci/logs'), { recursive: true });
  for (;;) {
    waiting = waiting.filter((job) => performance.now() + 1000 * secondsOf(job) < endMs);
    const [next] = waiting;
    const limits = [...running.keys(), ...(next ? [next] : [])].map(({ atOnce }) => atOnce);
    if (next !== undefined && running.size < Math.min(options.atOnce, ...limits)) {
      const ended = (result: boolean): void => {
        passed &&= result;
        running.delete(next);
      };
      running.set(next, runAndRecord(next).then(ended));
      waiting.shift();
    } else if (running.size > 0) await Promise.race(running.values());
    else return passed;
  }
}

/** @returns how many of the chosen jobs lack a pass */
function summarize(): number {
  const ledger = readLedger(LEDGER);
  const missing = missingIn(ledger, keys);
  for (const job of chosen) {
    const [why, failure] = [missing.get(job), ledger[job.name]?.failure];
    if (why === undefined && failure) console.log(`FLAKY ${job.name}: it first failed: ${failure}`);
    if (why !== undefined && (options.check || why === BLOCKED)) console.log(`${job.name}: ${why}`);
  }
  const lacking = chosen.filter((job) => missing.has(job)).length;
  console.log(`${chosen.length - lacking} of ${chosen.length} jobs have a pass`);
  return lacking;
}

const passed = options.check || (await run());
const lacking = summarize();
// Only a run with a time limit may leave jobs without a pass.
process.exitCode = passed && (lacking === 0 || (options.minutes && !options.check)) ? 0 : 1;
