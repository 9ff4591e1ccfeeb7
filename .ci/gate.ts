/** What .ci/run does for every commit, and its summary. */
import { execute } from '../scripts/ci/execute.ts';
import { FILES, type Job } from '../scripts/ci/jobs.ts';
import { GATE_FILES, QUICK_FILES, UNIT_FILES } from '../test/support/files.ts';
import type { FileResult } from '../test/support/results.ts';

/** More failed files than this are no coincidence. */
const MOST_RETRIED = 3;

/**
 * The tests' clusters have a `ttl` of 5 s. On a slow machine with two cores, three of them stall each other for longer
 * than that, and their primaries rightly stop.
 */
const TWO_AT_ONCE = '--maxWorkers=2';

const filesJob = (name: string, files: readonly string[]): Job => ({
  name,
  command: `${FILES} ${TWO_AT_ONCE} ${files.join(' ')}`,
  files,
  atOnce: 1,
});

const PLAN: readonly Job[] = [
  // A dependency with a known vulnerability fails; an unreachable registry does not.
  { name: 'the dependency audit', command: 'node scripts/build/audit.mjs', files: [], atOnce: 1 },
  {
    name: 'npm test',
    command: `TENURE_TEST_PART=quick npm test -- ${TWO_AT_ONCE}`,
    files: [...UNIT_FILES, ...QUICK_FILES],
    atOnce: 1,
  },
  filesJob('further real servers', GATE_FILES),
];

const failuresOf = (results: readonly FileResult[]): string[] =>
  results.flatMap(({ failures }) =>
    failures.map(({ test, message }) => `${test}\n${message}`.trim()),
  );

/** Files run once more only if every failure is known to be harmless (test/support/retries.ts). */
async function resultsOf(job: Job): Promise<readonly FileResult[]> {
  console.log(`== ${job.name} (at minute ${Math.floor(performance.now() / 60_000)})`);
  const { results } = await execute(job);
  const failed = results.filter(({ failures }) => failures.length > 0);
  const mayRetry = failed.every(({ harmless }) => harmless) && failed.length <= MOST_RETRIED;
  if (failed.length === 0 || !mayRetry) return results;
  notes.push(...failuresOf(failed).map((failure) => `RETRIED after ${failure}`));
  const files = failed.map(({ file }) => file);
  const second = await execute(filesJob('the second try', files));
  return [...results.filter((result) => !failed.includes(result)), ...second.results];
}

const notes: string[] = [];
if (process.argv.includes('--plan')) for (const { command } of PLAN) console.log(command);
else {
  const results: FileResult[] = [];
  for (const job of PLAN) results.push(...(await resultsOf(job)));
  console.log(`== summary (at minute ${Math.floor(performance.now() / 60_000)})`);
  for (const { file, skips } of results)
    for (const { reason } of skips) notes.push(`SKIPPED in ${file}: ${reason}`);
  // The failures come last, because the end of a long output is what is read first.
  const failures = failuresOf(results);
  for (const line of [...notes, ...failures.map((one) => `FAILED ${one}`)]) console.log(line);
  const passed = results.reduce((sum, result) => sum + result.passed, 0);
  console.log(`${passed} passed, ${failures.length} failed`);
  process.exitCode = failures.length === 0 ? 0 : 1;
}
