/**
 * The driver of all benchmarks: main.ts [PRESET] [OPTIONS], started by run.sh. docs/design/performance.md has the
 * methods. Stopped early, it prints what it has. A lost row fails the run, and a missed goal does not.
 */
import { messageOf } from '../../src/base/errors.ts';
import { mustBeWritable } from '../lib/output.ts';
import { BadOption, parseOptions, usage } from './options.ts';
import { PRESETS } from './presets.ts';
import { conditions, markdown, misses, phaseTables } from './report.ts';
import { Run } from './rounds.ts';
import { nameOf, rowNames, selectRows } from './rows.ts';

const EXIT = { failed: 1, badOption: 2, noRatio: 3, stopped: 130 } as const;

async function main(args: string[]): Promise<number> {
  const name = /^[^-]/.test(args[0] ?? '') ? String(args.shift()) : 'lab';
  const preset = Object.hasOwn(PRESETS, name) ? PRESETS[name] : undefined;
  if (preset === undefined) {
    console.error(`there is no benchmark "${name}"; allowed: ${Object.keys(PRESETS).join(', ')}`);
    return EXIT.badOption;
  }
  const { target } = await preset.load();
  const help = usage(name === 'lab' ? 'bench' : `bench:${name}`, preset, rowNames(target.rows));
  try {
    const options = parseOptions(preset, args);
    const rows = selectRows(target.rows, options.rows);
    if (options.help) console.log(help);
    if (options.help || options.check) return 0;
    if (options.json !== undefined) mustBeWritable('--json', options.json);
    const run = new Run(options);
    const code = await Promise.race([target.play(run, rows).then(() => 0, failure), stopped()]);
    const verdict = report(run, target.table);
    await run.cleanUp();
    return code || verdict;
  } catch (error) {
    if (!(error instanceof BadOption)) throw error;
    console.error(`${error.message}\n${help}`);
    return EXIT.badOption;
  }
}

function failure(error: unknown): number {
  if (error instanceof BadOption) throw error;
  console.error(messageOf(error));
  return EXIT.failed;
}

function stopped(): Promise<number> {
  return new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
      process.on(signal, () => resolve(EXIT.stopped));
  });
}

/** @returns the exit code */
function report(run: Run, table = markdown): number {
  const phases = run.options.phases ? phaseTables(run) : [];
  console.log([conditions(run), '', ...table(run), ...phases].join('\n'));
  for (const line of misses(run)) console.error(line);
  const failed = run.rounds.filter(({ failure }) => failure !== undefined);
  for (const { subject, row, failure } of failed)
    console.error(`FAILED: ${subject.label}, ${nameOf(row)}: ${failure?.split('\n')[0]}`);
  if (failed.length > 0) return EXIT.failed;
  if (!run.options.ratio || run.subjects.length === 2) return 0;
  console.error('no ratio: it takes two daemons measured in the same run');
  return EXIT.noRatio;
}

// After a signal, a round is still under way. Open labs end their processes at the exit.
process.exit(await main(process.argv.slice(2)));
