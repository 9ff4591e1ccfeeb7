/** Breaks in the evidence on which a leader whose logins fail gives way (rules S4, S11). */
import type { Variant } from './variant.ts';

export const loginVariants: readonly Variant[] = [
  {
    name: 'logins-work-unless-reported',
    what: 'a leader gives way to any candidate whose member key reports no failed login (S4, S11)',
    within: 100,
    kinds: ['all logins fail', 'wall jump'],
    edits: [
      {
        file: 'src/core/leader/unhealthy.ts',
        find: 'if (failsBesideWorkingCandidate(observation))',
        replace:
          'if (failsBesideWorkingCandidate(observation) || failOver(situation, why) !== null)',
      },
    ],
  },
  {
    name: 'logins-work-before-replay',
    what: 'the logins of a standby count although it has not replayed what breaks them (S11)',
    within: 200,
    kinds: ['all logins fail', 'replay paused'],
    edits: [
      {
        file: 'src/core/leader/working-logins.ts',
        find: '(replay?.bytes ?? 0) < lsn',
        replace: '0 * (replay?.bytes ?? 0) < lsn',
      },
    ],
  },
];
