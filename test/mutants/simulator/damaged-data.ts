/** Bugs in the containment of a member with damaged data. */
import type { Variant } from './variant.ts';

const modes = { synchronous: 'off', failsafe: false, tagged: false } as const;

export const damagedDataVariants: readonly Variant[] = [
  {
    name: 'damaged-member-ranks-as-sound',
    what: 'the leader race does not prefer a sound member to a damaged one',
    within: 300,
    kinds: ['page damaged', 'node crash'],
    modes,
    edits: [
      { find: '(isDamaged(member) ? DAMAGED : 0)', replace: '0' },
      // A standby is otherwise repaired before most elections.
      {
        find: 'damage?.repairsItself !== true ||',
        replace: 'damage === null || observation.now < 1_100_000 ||',
      },
    ],
  },
  {
    name: 'clone-from-damaged-member',
    what: 'a member is cloned from a damaged leader',
    within: 300,
    kinds: ['page damaged', 'reinitialize', 'pause'],
    modes,
    edits: [
      {
        find: 'const [source] = decided.steps.flatMap(clonesFrom);',
        replace: 'const source = undefined;',
      },
    ],
  },
];
