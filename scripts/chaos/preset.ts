/** What a command gives to the driver: a cluster, the faults, and what must hold after each. */
import { text, type Values, wholeNumber } from '../lib/options.ts';
import type { Case, Round } from './round.ts';
import type { Scene, Setup } from './scene.ts';

/** Every preset has these. */
export const DRIVER_OPTIONS = {
  busy: wholeNumber('run N busy processes beside the cluster, once it is up'),
  out: text('FILE', 'append the result of each round to FILE as a line of JSON'),
  logs: text('FOLDER', 'after a violation, copy the logs there (default: a folder in /var/tmp)'),
};

export interface Preset {
  readonly title: string;
  /** Begins the name of each folder of logs. */
  readonly label: string;
  readonly options: Values<typeof DRIVER_OPTIONS> & {
    readonly seed?: number;
    readonly json?: boolean;
  };
  readonly setup: Setup;
  /** Runs before the busy processes start. */
  prepare?(scene: Scene): Promise<void>;
  /** @param rounds gains each case's result before the next case is asked for */
  cases(scene: Scene, rounds: readonly Round[]): Iterable<Case> | AsyncIterable<Case>;
  /** Further fields of the last round's line in `--out`. */
  fields?(rounds: readonly Round[]): object;
  summary?(rounds: readonly Round[]): readonly string[];
}
