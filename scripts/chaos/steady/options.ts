/** The command line of `npm run real-network` and `npm run bulk-load`. */
import { type Delay, delayOf } from '../../../test/support/lab/delay.ts';
import { flag, number, parseOptions, wholeNumber } from '../../lib/options.ts';
import { DRIVER_OPTIONS } from '../preset.ts';

export interface SteadyRun {
  readonly title: string;
  readonly minutes: number;
  readonly logs?: string | undefined;
  /** Each lasts for `minutes`. */
  readonly delays?: readonly Delay[];
  /** A rolling restart follows. */
  readonly restarts?: boolean;
  /** The size of the table that is loaded. */
  readonly bulkMegabytes?: number;
}

const COMMON = { minutes: number('duration (default 5)'), logs: DRIVER_OPTIONS.logs };

function realNetwork(args: readonly string[]): SteadyRun {
  const options = parseOptions('npm run real-network --', args, {
    'round-trip': {
      value: 'N,…',
      help: 'the mean round trip between two machines, in milliseconds (default 20); each lasts for --minutes',
      read: (found: string) => found.split(',').map(number('').read),
    },
    loss: number('the percentage of packets that are lost on their way to a machine (default 1)'),
    'rolling-restart': flag('then restart all members, which must send no message either'),
    ...COMMON,
  });
  const { 'round-trip': roundTrips = [20], loss = 1, minutes = 5, logs } = options;
  const delays = roundTrips.map((ms) => delayOf(ms, loss));
  const title = `round trips of ${roundTrips.join(' and ')} ms and ${loss} % loss`;
  return { title, minutes, logs, delays, restarts: options['rolling-restart'] === true };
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
