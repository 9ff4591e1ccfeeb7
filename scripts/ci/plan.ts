/**
 * plan.ts make FOLDER SHARE PART MINUTES: chooses the slow jobs of a run. PART and MINUTES may be empty.
 * plan.ts show FOLDER: prints what would run if every estimate held.
 * plan.ts next FOLDER SECONDS: prints `SUITE MINUTES FILE...` to run after SECONDS of the run, or nothing at its end.
 * plan.ts notes FOLDER: prints, for the summary, what did not run and how to repeat the run.
 */
import { join } from 'node:path';
import { JOBS } from '../../test/support/rotation.ts';
import { changesIn } from './changes.ts';
import {
  changedEntries,
  type Entry,
  estimateOf,
  nameOf,
  nextBatch,
  once,
  rotatedEntries,
  touchedAreas,
} from './queue.ts';
import { hasCommonPart, type Plan, purposeOf, readPlan, whyLeftOut, writePlan } from './state.ts';

/** Only `show` needs this estimate. A run reads the clock. */
const COMMON_MINUTES = 15;

function make(share = '', part = '', limit = ''): Plan {
  const minutes = limit === '' ? null : Number(limit);
  const has = (name: string): boolean => part === '' || part === name;
  const changes = has('changed')
    ? changesIn(join(import.meta.dirname, '../..'), process.env.TENURE_CI_BASE || undefined)
    : null;
  const files = changes?.files ?? null;
  const waiting = once([
    ...(has('changed') ? changedEntries(files) : []),
    ...(has('rotated') ? rotatedEntries(share, part === '' && minutes !== null) : []),
  ]);
  const areas = has('changed') ? touchedAreas(files).map(({ name }) => name) : [];
  return { share, part, minutes, base: changes?.base ?? null, areas, waiting, started: [] };
}

function start(plan: Plan, atMinute: number): { batch: readonly Entry[]; after: Plan } {
  const batch = nextBatch(plan.waiting, plan.minutes === null ? null : plan.minutes - atMinute);
  const waiting = plan.waiting.filter((entry) => !batch.includes(entry));
  return { batch, after: { ...plan, waiting, started: [...plan.started, ...batch] } };
}

function* show(planned: Plan): Generator<string> {
  let plan = planned;
  let minute = hasCommonPart(plan) ? COMMON_MINUTES : 0;
  if (minute > 0) yield 'minute  0: the common part';
  for (;;) {
    const { batch, after } = start(plan, minute);
    if (batch.length === 0) break;
    const time = `minute ${String(Math.round(minute)).padStart(2)}`;
    for (const entry of batch) yield `${time}: ${nameOf(entry)} (${purposeOf(entry, plan.share)})`;
    minute += estimateOf(batch);
    plan = after;
  }
  yield `minute ${String(Math.round(minute)).padStart(2)}: the end`;
  yield* outcome(plan);
}

/** scripts/ci/absent.ts names the test files. */
function* skippedSuites(plan: Plan): Generator<string> {
  for (const { suite } of JOBS.filter(({ files }) => files.length === 0)) {
    const entry = plan.waiting.find((one) => one.suite === suite);
    if (!plan.started.some((one) => one.suite === suite))
      yield `SKIPPED ${suite}: ${whyLeftOut(plan, entry)}`;
  }
}

function* outcome({ share, part, minutes, base, areas, waiting }: Plan): Generator<string> {
  if (base !== null) yield `changed since ${base}: ${areas.join('; ') || 'no area'}`;
  else if (areas.length > 0)
    yield 'the history is missing or too short: every area counts as changed';
  const late = waiting.filter(({ stage }) => stage !== 'other shares');
  const groups = Map.groupBy(late, (entry) => purposeOf(entry, share));
  for (const [purpose, entries] of groups)
    yield `NO TIME for ${purpose}: ${entries.map(shortNameOf).join(', ')}`;
  const command = (limit: number | null): string =>
    [
      ...(part === '' ? [] : [`TENURE_CI_PART=${part}`]),
      ...(base === null ? [] : [`TENURE_CI_BASE=${base}`]),
      ...(limit === null ? [] : [`TENURE_CI_MINUTES=${limit || 'all'}`]),
      `TENURE_MUTANT_SHARE=${share} npm run test:all`,
    ].join(' ');
  yield `to repeat this run: ${command(minutes)}`;
  if (late.length > 0) yield `with what the time did not allow: ${command(0)}`;
}

/** Short, but still an argument for `npm test`. */
const shortNameOf = (entry: Entry): string =>
  nameOf(entry).replace(/(?<!\S)test\/(e2e\/containers\/)?|\.test\.ts/g, '');

const [command, folder = '', ...args] = process.argv.slice(2);
if (command === 'make') {
  try {
    writePlan(folder, make(...args));
  } catch (error) {
    console.error((error as Error).message);
    process.exitCode = 1;
  }
} else if (command === 'next') {
  const { batch, after } = start(readPlan(folder), Number(args[0]) / 60);
  writePlan(folder, after);
  const files = batch.flatMap((entry) => entry.files);
  if (batch[0]) console.log(batch[0].suite, String(Math.ceil(estimateOf(batch))), ...files);
} else {
  const plan = readPlan(folder);
  const lines = command === 'show' ? show(plan) : [...skippedSuites(plan), ...outcome(plan)];
  for (const line of lines) console.log(line);
}
