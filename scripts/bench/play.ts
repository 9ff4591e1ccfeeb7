/** Plays the measurements: one at a time, the daemons' rounds in turn. */
import { type Lab, withLab } from '../../test/support/lab/index.ts';
import { saveLogs } from '../lib/logs.ts';
import { type DaemonUnderTest, isPatroni } from './daemons.ts';
import type { Measurement, Outcome, SiteMeasurement, Turn } from './measurement.ts';
import type { Results } from './results.ts';
import type { RowId } from './rows.ts';
import { Stage } from './stage.ts';

/** A daemon that fails so often in one measurement is not tried again in it. */
const FAILURES = 2;

export interface PlayOptions {
  readonly daemons: readonly DaemonUnderTest[];
  readonly measurements: readonly Measurement[];
  readonly onMachines: readonly SiteMeasurement[];
  readonly rounds: number;
  readonly compareAll: boolean;
  /** Where to save the logs of every round. Without it, only those of failed rounds are saved. */
  readonly logs: string | undefined;
  /** What the rounds give is added to it. */
  readonly results: Results;
  readonly tell: (text: string) => void;
  /** A round is over, its cluster still there. */
  readonly onRound: (daemon: DaemonUnderTest) => void;
}

export async function play(options: PlayOptions): Promise<void> {
  await playOnLoopback(options);
  await playOnMachines(options);
}

async function playOnLoopback(options: PlayOptions): Promise<void> {
  const stages = new Stages(options.tell);
  try {
    for (const measurement of options.measurements) {
      await stages.keepOnly(measurement);
      const { rows, roundsFactor = 1 } = measurement;
      for (const turn of turns(options, rows, options.rounds * roundsFactor)) {
        let stage: Stage | undefined;
        const measure = async (): Promise<Outcome> => {
          stage = await stages.stage(turn.daemon, measurement);
          return measurement.round(stage);
        };
        const passed = await playRound(options, { ...turn, rows, measure, lab: () => stage?.lab });
        if (!passed || measurement.fresh) await stages.drop(turn.daemon);
      }
    }
  } finally {
    await stages.closeAll();
  }
}

async function playOnMachines(options: PlayOptions): Promise<void> {
  const others = options.daemons.filter((daemon) => !isPatroni(daemon));
  for (const { rows, besidePatroni, once, run } of options.onMachines) {
    const all = besidePatroni || options.compareAll || others.length === 0;
    const daemons = all ? options.daemons : others;
    for (const turn of turns({ ...options, daemons }, rows, once ? 1 : options.rounds)) {
      await withLab((lab) =>
        playRound(options, { ...turn, rows, measure: () => run(lab, turn), lab: () => lab }),
      );
    }
  }
}

function* turns(
  { daemons, results }: PlayOptions,
  [row]: readonly RowId[],
  rounds: number,
): Generator<Turn> {
  for (let round = 1; round <= rounds; round += 1) {
    // Neither daemon always has the other's just finished work behind it.
    for (const daemon of round % 2 === 1 ? daemons : daemons.toReversed()) {
      const failures = row === undefined ? 0 : results.cell(daemon.label, row).failures.length;
      if (failures < FAILURES) yield { daemon, round, rounds };
    }
  }
}

interface Round extends Turn {
  readonly rows: readonly RowId[];
  measure(): Promise<Outcome>;
  /** Undefined if the round failed before it had one. */
  lab(): Lab | undefined;
}

/** Records the round's samples or its failure. False: it failed. */
async function playRound(
  { results, tell, onRound, logs }: PlayOptions,
  { rows, daemon, round, measure, lab }: Round,
): Promise<boolean> {
  const what = `${rows.join(', ')}, round ${round}, ${daemon.label}`;
  const saved = (): string => {
    const open = lab();
    const name = `${rows[0]}-${daemon.label}-${round}`;
    return open === undefined ? 'no logs' : saveLogs(open, logs, name);
  };
  try {
    const outcome = await measure();
    results.add(daemon.label, outcome);
    tell(`${what}: ${outcomeText(outcome)}`);
    onRound(daemon);
    if (outcome.violation !== undefined) throw new Error(`VIOLATION: ${outcome.violation}`);
    if (logs !== undefined) tell(saved());
    return true;
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    const where = saved();
    results.failed(daemon.label, rows, `${why.split('\n')[0]}; ${where}`);
    tell(`${what}: FAILED: ${why}\n${where}`);
    return false;
  }
}

function outcomeText({ samples, stories = [] }: Outcome): string {
  const values = Object.entries(samples).map(
    ([row, { value, lost }]) =>
      `${row} ${value.toFixed(3)}${lost === undefined ? '' : ` (${lost} lost)`}`,
  );
  const faults = stories
    .slice(0, 1)
    .map(({ faultAt }) => `fault at ${new Date(faultAt).toISOString()}`);
  return [...values, ...faults].join('; ');
}

/** The clusters at hand, one for each daemon. */
class Stages {
  readonly #open = new Map<string, Stage>();
  readonly #tell: (text: string) => void;
  #settings: string | undefined;

  constructor(tell: (text: string) => void) {
    this.#tell = tell;
  }

  /** Closes what the next measurement cannot use. */
  async keepOnly({ settings, fresh }: Measurement): Promise<void> {
    if (settings !== this.#settings || fresh) await this.closeAll();
    this.#settings = settings;
  }

  /** The daemon's cluster; the others' rest meanwhile. */
  async stage(daemon: DaemonUnderTest, { settings, fresh }: Measurement): Promise<Stage> {
    for (const [label, stage] of this.#open) {
      if (label !== daemon.label) stage.freezeChecks();
    }
    const found = this.#open.get(daemon.label);
    if (found !== undefined) return found;
    if (!fresh) this.#tell(`starting a cluster of ${daemon.label}, ${settings} settings`);
    const made = fresh ? await Stage.create(daemon, settings) : await Stage.start(daemon, settings);
    this.#open.set(daemon.label, made);
    return made;
  }

  async drop(daemon: DaemonUnderTest): Promise<void> {
    const stage = this.#open.get(daemon.label);
    this.#open.delete(daemon.label);
    await stage?.close();
  }

  async closeAll(): Promise<void> {
    for (const stage of this.#open.values()) await stage.close();
    this.#open.clear();
  }
}
