/** Breaks in what becomes of the members' tags. */
import type { Variant } from './variant.ts';

const modes = { tagged: true, synchronous: 'off', failsafe: false } as const;

export const tagVariants: readonly Variant[] = [
  {
    name: 'nofailover-races',
    what: 'a member with the nofailover tag takes the leader key',
    within: 300,
    kinds: ['node crash', 'isolate', 'kill postmaster'],
    modes,
    edits: [
      {
        find: 'if (staysOutOfRace(settings.tags)) {',
        replace: "if (name === '') {",
      },
    ],
  },
  {
    name: 'nosync-named',
    what: '/sync names members that ask to be left out',
    within: 100,
    modes: { ...modes, synchronous: 'on', strict: false },
    edits: [
      {
        find: 'return !tags.nosync && tags.syncPriority > 0;',
        replace: "return name !== '';",
      },
    ],
  },
  {
    name: 'no-cascade',
    what: 'everybody streams from the leader, whatever replicatefrom says',
    within: 50,
    modes,
    edits: [
      {
        find: 'if (replicatefrom === null || replicatefrom === observation.name) return leader;',
        replace: "if (replicatefrom === null || replicatefrom !== '') return leader;",
      },
    ],
  },
  {
    name: 'found-early-restart',
    what: 'standbys are restarted when a new leader is elected after 20 s without one',
    within: 500,
    kinds: ['node crash', 'isolate', 'daemon pause'],
    modes,
    edits: [
      {
        find: 'answeredFor(answers, otherLeader.name, observation.now) < WRONG_TIMELINE_MS',
        replace: 'observation.now - notStreamingSince < WRONG_TIMELINE_MS',
      },
    ],
  },
];
