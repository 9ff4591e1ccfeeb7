/** npm run sick: one machine after the other becomes slow or half-broken, in a cluster with the settings of `init`. */
import { HAS_LIMITS, LIMITS_NEED } from '../../../test/support/lab/limits.ts';
import { THREE_MACHINES } from '../../../test/support/lab/machines.ts';
import { number, parseOptions, text } from '../../lib/options.ts';
import { settingsOf, UNLIMITED_TAKEOVERS } from '../../lib/settings.ts';
import { DRIVER_OPTIONS, type Preset } from '../preset.ts';
import type { Case } from '../round.ts';
import { SICK_KINDS } from '../schedule.ts';
import { OF_SICK_MACHINE } from '../verdict.ts';

const CASES: readonly Omit<Case, 'lasts'>[] = [
  ...SICK_KINDS.flatMap((kind) => [
    { title: `${kind} on the primary`, kind, expects: OF_SICK_MACHINE },
    {
      title: `${kind} on a standby`,
      kind,
      who: 'standby' as const,
      expects: [...OF_SICK_MACHINE, 'no demotion' as const],
    },
  ]),
  {
    title: 'slow disks on both standbys',
    kind: 'slow disks on the other machines',
    expects: ['short outage', 'no demotion'],
  },
];

export function sick(args: readonly string[]): Preset {
  const options = parseOptions('npm run sick --', args, {
    seconds: number('how long each fault lasts (default 25)'),
    only: text('PATTERN', 'only the faults whose names match, such as "disk|on the primary"'),
    ...DRIVER_OPTIONS,
  });
  const { seconds = 25, only = '' } = options;
  return {
    title: 'sick machines',
    label: 'sick',
    options,
    setup: {
      mode: 'quorum',
      cluster: { dcs: settingsOf({}, UNLIMITED_TAKEOVERS) },
      layout: THREE_MACHINES,
      ownDisks: HAS_LIMITS,
      deadlineMs: 90_000,
    },
    *cases() {
      if (!HAS_LIMITS) throw new Error(`this run needs ${LIMITS_NEED}`);
      const chosen = CASES.filter(({ title }) => title.match(only));
      if (chosen.length === 0) throw new Error(`no fault has "${only}" in its name`);
      for (const one of chosen) yield { ...one, lasts: seconds * 1000 };
    },
  };
}
