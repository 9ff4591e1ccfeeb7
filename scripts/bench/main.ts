/**
 * npm run bench: the rows of docs/design/performance.md, and others, for one or two daemons, given by
 * command, with the same configuration. Patroni gets HAProxy's httpchk.cfg, other daemons haproxy.cfg.
 * Exit codes: 0 all rows measured; 1 a round failed;
 * 2 bad arguments; 3 a ratio was asked for and there is none. Stopped early, it prints what it has.
 */
import { writeFileSync } from 'node:fs';
import { hasNamespaces } from '../../test/support/lab/network.ts';
import { runScript } from '../../test/support/lab/script.ts';
import { mustBeWritable } from '../lib/output.ts';
import { bootstrap } from './bootstrap.ts';
import { nodeDeath, nodeDeathLowest, postmasterKilled, returnRewound } from './crashes.ts';
import { BadDaemon, type DaemonUnderTest, findDaemon, isPatroni, parseTiming } from './daemons.ts';
import { measureFloor } from './floor.ts';
import { health } from './health.ts';
import { idleFor, idleWithTakeover } from './idle.ts';
import { machineMeasurements } from './machines/index.ts';
import { isMachineRow } from './machines/rows.ts';
import type { Measurement, SiteMeasurement } from './measurement.ts';
import { failoverNotification } from './notification.ts';
import { BadOption, type BenchOptions, parseOptions, USAGE } from './options.ts';
import { idleSwitchover, loadedSwitchover, pooledSwitchover, terminated } from './planned.ts';
import { play } from './play.ts';
import { failureLines, json, loadNow, pageLines, phasesLines, type Run } from './print.ts';
import { crashWithMuchWal } from './replay.ts';
import { misses, NoComparison, ratio } from './report.ts';
import { Results } from './results.ts';
import { RoundLogs } from './round-logs.ts';
import { ROWS } from './rows.ts';
import { frozenInQuorumMode, killedInQuorumMode } from './takeover.ts';

const EXIT = { failed: 1, badArguments: 2, noRatio: 3, stopped: 130 } as const;

const options = parsedOptions();
if (options.json !== undefined) mustBeWritable('--json', options.json);
const results = new Results();
const roundLogs = new RoundLogs();
let run: Run | undefined;

function measurements(): readonly Measurement[] {
  const all = [
    bootstrap,
    idleSwitchover,
    terminated,
    postmasterKilled,
    loadedSwitchover,
    nodeDeath,
    idleFor(options.idleSeconds),
    health,
    nodeDeathLowest,
    returnRewound,
    crashWithMuchWal,
    idleWithTakeover(options.idleSeconds),
    killedInQuorumMode,
    frozenInQuorumMode,
    failoverNotification,
    pooledSwitchover,
  ];
  return all.filter(isRequested);
}

function isRequested({ rows }: Pick<Measurement, 'rows'>): boolean {
  return rows.some((row) => options.rows.includes(row));
}

/** Without network namespaces they are reported as not run. */
function onMachines(): readonly SiteMeasurement[] {
  const requested = machineMeasurements(options.idleSeconds).filter(isRequested);
  if (hasNamespaces() || requested.length === 0) return requested;
  console.error('no network namespaces: the rows on machines are not measured');
  return [];
}

async function daemonsUnderTest(): Promise<readonly DaemonUnderTest[]> {
  const lowest = new Map(options.lowest.map(parseTiming));
  const found: DaemonUnderTest[] = [];
  for (const text of options.daemons) found.push(await findDaemon(text, lowest));
  return found;
}

async function bench(): Promise<number> {
  const daemons = await daemonsUnderTest();
  const rows = ROWS.filter(({ id }) => options.rows.includes(id));
  const loadBefore = loadNow();
  const needsFloor = rows.some(({ id, losesRows }) => losesRows && !isMachineRow(id));
  const floor = needsFloor ? await measureFloor(options.rounds) : null;
  const current: Run = { daemons, rows, rounds: options.rounds, loadBefore, floor };
  run = current;
  await play({
    daemons,
    measurements: measurements(),
    onMachines: onMachines(),
    rounds: options.rounds,
    compareAll: options.compareAll,
    logs: options.logs,
    results,
    tell: (text) => console.error(text),
    onRound: ({ label }) => {
      for (const { id } of rows) roundLogs.keep(results.stories(label, id));
      if (options.json !== undefined) writeFileSync(options.json, json(current, results));
    },
  });
  return report(current);
}

function report(current: Run): number {
  console.log(pageLines(current, results).join('\n'));
  if (options.phases) console.log(`\n${phasesLines(current, results, roundLogs).join('\n')}`);
  const failed = failureLines(current, results);
  for (const line of failed) console.error(`FAILED: ${line}`);
  const patroni = current.daemons.find(isPatroni)?.label;
  // The targets are this project's.
  for (const { label } of current.daemons.filter(({ version }) => version.startsWith('tenure'))) {
    for (const line of misses(current.rows, label, results, patroni)) {
      console.error(`${label} missed its target: ${line}`);
    }
  }
  const why = noRatios(current);
  if (why !== null) console.error(why);
  if (failed.length > 0) return EXIT.failed;
  return why !== null && options.ratio ? EXIT.noRatio : 0;
}

/** Why there are no ratios; null when there are. */
function noRatios({ rows, daemons }: Run): string | null {
  const labels = daemons.map(({ label }) => label);
  try {
    for (const row of rows) ratio(row, labels, results);
    return null;
  } catch (error) {
    if (error instanceof NoComparison) return error.message;
    throw error;
  }
}

function parsedOptions(): BenchOptions {
  try {
    const parsed = parseOptions(process.argv.slice(2));
    if (parsed !== 'help') return parsed;
    console.log(USAGE);
    return process.exit(0);
  } catch (error) {
    if (!(error instanceof BadOption)) throw error;
    console.error(`${error.message}\n${USAGE}`);
    return process.exit(EXIT.badArguments);
  }
}

await runScript(
  async () => {
    try {
      return await bench();
    } catch (error) {
      if (!(error instanceof BadDaemon)) throw error;
      console.error(error.message);
      return EXIT.badArguments;
    }
  },
  () => {
    if (run !== undefined) report(run);
    return EXIT.stopped;
  },
);
