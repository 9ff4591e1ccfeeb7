/**
 * npm run sim: the whole agent in virtual time, schedule after schedule. A violation is made as
 * small as possible and written down with its story; --replay shows it again.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { breakIt, type Variant } from '../../test/mutants/simulator/variant.ts';
import type { Batch } from '../../test/sim/batch.ts';
import type { Schedule } from '../../test/sim/schedule.ts';
import { BadOption, type Options, parseOptions, USAGE } from './options.ts';

const CRASHES = ['agent error', 'simulator error', 'unhandled rejection'];

const options = optionsOrExit();
process.exitCode = await main();

/** What is wrong with the command line takes one line. */
function optionsOrExit(): Options {
  try {
    return parseOptions(process.argv.slice(2));
  } catch (error) {
    if (!(error instanceof BadOption)) throw error;
    console.error(error.message);
    process.exit(2);
  }
}

async function main(): Promise<number> {
  const { help, variant, replay, seedOf, coverage } = options;
  if (help) return say(USAGE);
  if (variant !== undefined) return notice(variant);
  if (replay !== undefined) return story(replay);
  if (seedOf !== undefined) {
    const { scheduleOf } = await import('../../test/sim/batch.ts');
    return story(scheduleOf(batch(), seedOf));
  }
  return coverage ? covered() : search();
}

async function covered(): Promise<number> {
  const { coverage } = await import('./coverage.ts');
  await coverage(batch(), options.schedules);
  return 0;
}

function say(text: string): number {
  console.log(text);
  return 0;
}

function batch(): Batch {
  const { seed, nodes, kinds, modes, swarm, takeovers, survivors } = options;
  const sampleShare = kinds.length === 0 && Object.keys(modes).length === 0;
  return { seed, nodes, kinds, modes, swarm, takeovers, survivors, sampleShare, mostViolations: 5 };
}

async function story(schedule: Schedule): Promise<number> {
  const { simulate } = await import('../../test/sim/batch.ts');
  const { timeline } = await import('../../test/sim/timeline.ts');
  const outcome = await simulate(schedule, true);
  process.stdout.write(timeline(schedule, outcome));
  return outcome.violations.length === 0 ? 0 : 1;
}

/** Exit code 0: the break was noticed in time. */
async function notice(broken: Variant): Promise<number> {
  breakIt(broken);
  const { firstNumbers, runBatch } = await import('../../test/sim/batch.ts');
  const { kinds = [], modes = {}, nodes = [3, 4], within } = broken;
  const totals = await runBatch(
    { seed: options.seed, nodes, kinds, modes, mostViolations: 1 },
    firstNumbers(within),
  );
  const found = totals.found[0]?.violation;
  console.log(JSON.stringify({ schedules: totals.schedules, ...found }));
  // An agent that merely crashes says nothing about what this variant breaks.
  return found === undefined || CRASHES.includes(found.kind) ? 1 : 0;
}

async function search(): Promise<number> {
  const { showTotals, Progress } = await import('./show.ts');
  const { Threads } = await import('./threads.ts');
  const { first, schedules } = options;
  const progress = new Progress(schedules);
  const threads = new Threads(options.workers);
  const totals = await threads.run(batch(), { first, end: first + schedules }, (sofar) =>
    progress.show(sofar.schedules, sofar.found.length),
  );
  await threads.end();
  progress.end();
  showTotals(totals, progress.seconds);
  for (const { schedule, violation } of totals.found) {
    console.log(`\nseed ${schedule.seed}: ${violation.kind}: ${violation.text}`);
    await writeDown(schedule, violation.kind);
  }
  return totals.found.length === 0 ? 0 : 1;
}

async function writeDown(schedule: Schedule, kind: string): Promise<void> {
  const { shrink } = await import('../../test/sim/shrink.ts');
  const { simulate } = await import('../../test/sim/batch.ts');
  const { timeline } = await import('../../test/sim/timeline.ts');
  const small = await shrink(schedule, kind);
  mkdirSync(options.out, { recursive: true });
  const path = join(options.out, `${schedule.seed}.json`);
  writeFileSync(path, `${JSON.stringify(small, null, 2)}\n`);
  writeFileSync(path.replace(/json$/, 'txt'), timeline(small, await simulate(small, true)));
  console.log(`  ${schedule.faults.length} faults, ${small.faults.length} after shrinking`);
  console.log(`  trace: ${path.replace(/json$/, 'txt')}`);
  console.log(`  replay: npm run sim -- --replay ${path}`);
}
