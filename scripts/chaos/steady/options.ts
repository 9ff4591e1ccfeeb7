/** The command line of `npm run real-network` and `npm run bulk-load`. */
import type { Delay } from '../../../test/support/lab/delay.ts';
import { number, parseOptions, wholeNumber } from '../../lib/options.ts';
import { DRIVER_OPTIONS } from '../preset.ts';

export interface SteadyRun {
  readonly title: string;
  readonly minutes: number;
  readonly logs?: string | undefined;
  readonly delay?: Delay;
  /** The size of the table that is loaded. */
  readonly bulkMegabytes?: number;
}

const COMMON = { minutes: number('duration (default 5)'), logs: DRIVER_OPTIONS.logs };

function realNetwork(args: readonly string[]): SteadyRun {
  const options = parseOptions('npm run real-network --', args, {
    'round-trip': number('the mean round trip between two machines, in milliseconds (default 20)'),
    loss: number('the percentage of packets that are lost on their way to a machine (default 1)'),
    ...COMMON,
  });
  const { 'round-trip': roundTrip = 20, loss = 1, minutes = 5, logs } = options;
  const ms = roundTrip / 2;
  const delay = { ms, jitterMs: Math.max(1, ms / 4), lossPercent: loss };
  return { title: `round trips of ${roundTrip} ms and ${loss} % loss`, minutes, logs, delay };
}

function bulkLoad(args: readonly string[]): SteadyRun {
  const options = parseOptions('npm run bulk-load --', args, {
    mb: wholeNumber('the size of the table (default 500)'),
    ...COMMON,
  });
  const { mb = 500, minutes = 5, logs } = options;
  return { title: `bulk loads of ${mb} MB`, minutes, logs, bulkMegabytes: mb };
}

export const STEADY_RUNS = { 'real-network': realNetwork, 'bulk-load': bulkLoad };
