/** npm run chaos: random faults of processes, network, power, disks and clocks, with each member in a network of its own. */
import { join } from 'node:path';
import { HAS_LIMITS } from '../../../test/support/lab/limits.ts';
import { HAS_OWN_DISKS } from '../../../test/support/lab/own-disk.ts';
import { flag, number, oneOf, parseOptions, text, wholeNumber } from '../../lib/options.ts';
import { SHORT_TTL, settingsOf } from '../../lib/settings.ts';
import { MODES } from '../modes.ts';
import { DRIVER_OPTIONS, type Preset } from '../preset.ts';
import { isSick, kindsFor, plan } from '../schedule.ts';
import { OF_SICK_MACHINE } from '../verdict.ts';

export function chaos(args: readonly string[]): Preset {
  const options = parseOptions('npm run chaos --', args, {
    minutes: number('stop injecting faults after this time (default 5)'),
    seed: wholeNumber('seed of the fault schedule (default 1)'),
    mode: oneOf('MODE', MODES, `${MODES.join(', ')} (default ${MODES[0]})`),
    faults: wholeNumber('inject at most N faults'),
    only: text('PATTERN', 'draw only the faults whose names match, such as "power|WAL"'),
    ...DRIVER_OPTIONS,
    machines: flag("operate the tutorial's cluster instead; see --machines --help"),
  });
  const { minutes = 5, seed = 1, mode = MODES[0], faults = Number.POSITIVE_INFINITY } = options;
  const env = {
    NODE_OPTIONS: `--import=${join(import.meta.dirname, '../wall-clock.mjs')}`,
    CHAOS_WALL_CLOCK: 'wall-clock', // in the folder where each daemon runs
  };
  return {
    title: `${mode}, seed ${seed}`,
    label: `${mode}-${seed}`,
    options,
    setup: {
      mode,
      cluster: { dcs: settingsOf({ ttl: SHORT_TTL }), env },
      layout: ['n1', 'n2', 'n3', 'e1', 'e2', 'e3'].map((member) => [member]),
      ownDisks: HAS_OWN_DISKS,
      deadlineMs: 90_000,
    },
    *cases({ network }) {
      const possible = kindsFor(network === null ? 'loopback' : 'namespaces', HAS_LIMITS);
      const kinds = possible.filter((kind) => kind.match(options.only ?? ''));
      const end = performance.now() + minutes * 60_000;
      for (let index = 0; index < faults && performance.now() < end; index += 1) {
        const { kind, who, amount, durationMs } = plan(seed, index, kinds);
        // The other modes lack settings of `init` on which these expectations depend.
        const more = mode === 'quorum' && isSick(kind) ? OF_SICK_MACHINE : [];
        const expects = ['timely recovery', ...more] as const;
        yield { title: kind, kind, who, amount, lasts: durationMs, expects };
      }
    },
  };
}
