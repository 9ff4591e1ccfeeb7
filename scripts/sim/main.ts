/**
 * npm run sim: the whole agent in virtual time, schedule after schedule. A violation is made as
 * small as possible and written down with its story; --replay shows it again.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { breakIt, type Variant } from '../../test/mutants/simulator/variant.ts';
import type { Batch } from '../../test/sim/batch.ts';
import type { Schedule } from '../../test/sim/schedule.ts';
import { BadOption, type Options, parseOptions, RECORDS, USAGE } from './options.ts';

/** Entered into the ledger at a time: what is lost when the run is broken off. */
const STRETCH = 1000;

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
  const { help, variants, variant, replay, summary, seedOf, coverage, seed } = options;
  if (help) return say(USAGE);
  if (variants) return (await import('./variants.ts')).everyVariant(seed);
  if (variant !== undefined) return notice(variant);
  if (replay !== undefined) return story(replay);
  if (summary) return summed();
  if (seedOf !== undefined) {
    const { scheduleOf } = await import('../../test/sim/batch.ts');
    return story(scheduleOf(batch(), seedOf));
  }
  return coverage ? covered() : search();
}

async function summed(): Promise<number> {
  const { proofOf } = await import('./proof.ts');
  const { readLedger, sourceDigest, summary } = await import('./ledger.ts');
  const entries = readLedger(options.ledger ?? RECORDS);
  return say([...summary(entries), proofOf(entries, sourceDigest())].join('\n'));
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
  const { seed, nodes, kinds, modes, swarm } = options;
  return { seed, nodes, kinds, modes, swarm, mostViolations: 5 };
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
  const { kinds = [], modes = {}, within } = broken;
  const totals = await runBatch(
    { seed: options.seed, nodes: [3, 4], kinds, modes, mostViolations: 1 },
    firstNumbers(within),
  );
  const found = totals.found[0]?.violation;
  console.log(JSON.stringify({ schedules: totals.schedules, ...found }));
  // An agent that merely crashes says nothing about what this variant breaks.
  return found === undefined || CRASHES.includes(found.kind) ? 1 : 0;
}

async function search(): Promise<number> {
  const { add, newTotals } = await import('../../test/sim/totals.ts');
  const { showTotals, Progress } = await import('./show.ts');
  const { Threads } = await import('./threads.ts');
  const ledger = await import('./ledger.ts');
  const { seed, nodesText, ledger: path, schedules: wanted } = options;
  const same = { source: ledger.sourceDigest(), seed, nodes: nodesText };
  const known = path === undefined ? [] : ledger.readLedger(path);
  const begin = options.first ?? ledger.nextOf(known, same);
  const progress = new Progress(wanted);
  const threads = new Threads(options.workers);
  const totals = newTotals();
  for (let first = begin; first < begin + wanted && totals.found.length === 0; first += STRETCH) {
    const range = { first, end: Math.min(first + STRETCH, begin + wanted) };
    const before = progress.seconds;
    const { totals: more, end } = await threads.run(batch(), range, (sofar) =>
      progress.show(totals.schedules + sofar.schedules, sofar.found.length),
    );
    add(totals, more);
    if (path !== undefined)
      ledger.enter(path, { ...same, first, end }, more, progress.seconds - before);
  }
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
  console.log(`  story: ${path.replace(/json$/, 'txt')}`);
  console.log(`  again: npm run sim -- --replay ${path}`);
}
