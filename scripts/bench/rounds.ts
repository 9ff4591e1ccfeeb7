/** Repeats the rounds of a row, with its subjects in turns, and keeps what they gave. */
import { writeFileSync } from 'node:fs';
import { messageOf } from '../../src/base/errors.ts';
import { type Lab, withLab } from '../../test/support/lab/index.ts';
import { saveLogs } from '../lib/logs.ts';
import type { Options } from './options.ts';
import { json, loadAverage, type Results, type Round } from './report.ts';
import { nameOf, type Outcome, type Row, type Subject, type Turn } from './rows.ts';

/** A subject that fails so often in a row is not tried again in it. */
const FAILURES = 2;

export interface LabTurn<S extends Subject = Subject> extends Turn<S> {
  readonly lab: Lab;
}

export interface SideBySide<S extends Subject = Subject> extends LabTurn<S> {
  /** Waits until the round of every other subject has also called this, or has failed. */
  untilAllAreReady(): Promise<unknown>;
}

export class Run implements Results {
  readonly options: Options;
  readonly loadBefore = loadAverage();
  readonly rows: Row[] = [];
  readonly subjects: Subject[] = [];
  readonly rounds: Round[] = [];
  readonly #cleanUps = new Set<() => Promise<void>>();

  constructor(options: Options) {
    this.options = options;
  }

  /**
   * For rounds that share a cluster. A failure ends the run, because it leaves the cluster in an unknown state.
   * @param input prepares a round
   */
  async repeat<Input, S extends Subject>(
    row: Row<Input>,
    subjects: readonly S[],
    input: (turn: Turn<S>) => Input | Promise<Input>,
  ): Promise<void> {
    for (const turn of this.#turns(row, subjects)) {
      const { failure } = await this.#play(row, turn, async () => row.measure(await input(turn)));
      if (failure !== undefined) throw new Error('the remaining rounds were not run');
    }
  }

  /** Gives each round an empty lab, and saves the logs of those that fail. */
  async repeatInLabs<S extends Subject>(row: Row<LabTurn<S>>, subjects: readonly S[]) {
    const failed: S[] = [];
    for (const turn of this.#turns(row, subjects)) {
      if (failed.filter((one) => one === turn.subject).length >= FAILURES) continue;
      const { failure } = await this.#playInLab(row, turn, (lab) => row.measure({ ...turn, lab }));
      if (failure !== undefined) failed.push(turn.subject);
    }
  }

  /** As {@link repeatInLabs}, but the subjects play each round at the same time. */
  async repeatSideBySide<S extends Subject>(row: Row<SideBySide<S>>, subjects: readonly S[]) {
    for (const turns of Map.groupBy(this.#turns(row, subjects), ({ round }) => round).values()) {
      const all = turns.map((turn) => ({ turn, ready: Promise.withResolvers<void>() }));
      const allReady = Promise.all(all.map(({ ready }) => ready.promise));
      const rounds = all.map(({ turn, ready }) => {
        const untilAllAreReady = (): Promise<unknown> => {
          ready.resolve();
          return allReady;
        };
        const measure = (lab: Lab) => row.measure({ ...turn, lab, untilAllAreReady });
        return this.#playInLab(row, turn, measure).finally(ready.resolve);
      });
      await Promise.all(rounds);
    }
  }

  #playInLab(row: Row, turn: Turn, measure: (lab: Lab) => Promise<Outcome>): Promise<Round> {
    return withLab(async (lab) => {
      const round = await this.#play(row, turn, () => measure(lab));
      const name = `${nameOf(row)}-${turn.subject.label}-${turn.round}`.replaceAll(' ', '-');
      if (round.failure !== undefined || this.options.logs !== undefined)
        console.error(saveLogs(lab, this.options.logs, name));
      return round;
    });
  }

  /** Runs `cleanUp` once: after `work`, or when a signal stops the run. */
  async using<T>(cleanUp: () => Promise<void>, work: () => Promise<T>): Promise<T> {
    let cleaning: Promise<void> | undefined;
    const cleanUpOnce = (): Promise<void> => (cleaning ??= cleanUp());
    this.#cleanUps.add(cleanUpOnce);
    try {
      return await work();
    } finally {
      await cleanUpOnce();
    }
  }

  async cleanUp(): Promise<void> {
    await Promise.allSettled([...this.#cleanUps].map((cleanUp) => cleanUp()));
  }

  *#turns<S extends Subject>(row: Row, subjects: readonly S[]): Generator<Turn<S>> {
    const { options } = this;
    if (!this.rows.includes(row)) this.rows.push(row);
    this.subjects.push(...subjects.filter((one) => !this.subjects.includes(one)));
    const rounds = row.rounds?.(options.rounds) ?? options.rounds;
    for (let round = 1; round <= rounds; round += 1) {
      // In the order A, B, B, A, so that a drift of the host's speed favours neither.
      for (const subject of round % 2 === 1 ? subjects : subjects.toReversed())
        yield { subject, round, rounds, options };
    }
  }

  async #play(row: Row, turn: Turn, measure: () => Promise<Outcome>): Promise<Round> {
    const result = await measure().then(
      (outcome) => ({ outcome, failure: violation(row, outcome) }),
      (error: unknown) => ({ outcome: { values: {} }, failure: messageOf(error) }),
    );
    const round: Round = { row, subject: turn.subject, ...result };
    this.rounds.push(round);
    const time = new Date().toISOString().slice(11, 19);
    console.error(`${time} ${nameOf(row)}, round ${turn.round}, ${roundText(round)}`);
    if (this.options.json !== undefined) writeFileSync(this.options.json, json(this));
    return round;
  }
}

function violation({ mayLoseRows }: Row, { lost = 0 }: Outcome): string | undefined {
  return lost === 0 || mayLoseRows ? undefined : `VIOLATION: ${lost} acknowledged rows were lost`;
}

function roundText({ subject, outcome: { values, lost, details }, failure }: Round): string {
  const numbers = Object.entries({ ...values, lost, ...details }).flatMap(([name, value]) =>
    value === undefined ? [] : `${name} ${Number(value.toFixed(3))}`,
  );
  const failed = failure === undefined ? [] : [`FAILED: ${failure}`];
  return `${subject.label}: ${[...numbers, ...failed].join(', ')}`;
}
