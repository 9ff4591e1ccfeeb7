/** Breaks in what keeps the WAL that members need. */
import type { Variant } from './variant.ts';

const NOT_RETAINED = {
  find: 'for (const name of retained(cluster)) wanted.add(name);',
  replace: 'void retained;',
};

export const slotVariants: readonly Variant[] = [
  {
    name: 'no-slots',
    what: 'no member keeps slots for the others: the next leader has removed the WAL of who was away',
    within: 50,
    kinds: ['node crash', 'isolate', 'cut nodes', 'switchover'],
    edits: [
      {
        find: '(slot) => slot !== own && !sql.slots',
        replace: '(slot) => slot === own && !sql.slots',
      },
    ],
  },
  {
    name: 'slots-dropped-soon',
    what: 'the slot of a member that is away for a moment is dropped, and not after member_slots_ttl',
    within: 50,
    kinds: ['node crash'],
    edits: [
      NOT_RETAINED,
      {
        find: 'seenAt !== undefined && now - seenAt >= settings.memberSlotsTtlMs',
        replace: 'seenAt !== undefined && now > seenAt',
      },
    ],
  },
  {
    name: 'found-slots-not-retained',
    what: 'a member whose data were rewound makes no slot for one that is away',
    within: 10_000,
    slow: true,
    kinds: ['node crash', 'isolate', 'cut from store'],
    edits: [NOT_RETAINED],
  },
  {
    name: 'found-slots-of-a-copy',
    what: 'slots on standbys follow those of a leader that was copied while their member was down',
    within: 5000,
    slow: true,
    kinds: ['node crash', 'isolate', 'disk hangs', 'switchover'],
    edits: [
      {
        find: 'sql.inRecovery ? neededBy(situation, sql)',
        replace: 'sql.inRecovery ? (void neededBy, cluster.status.slots)',
      },
    ],
  },
];
