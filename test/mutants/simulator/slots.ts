/** Breaks in what keeps the WAL that members need, and in the life of logical slots. */
import type { Variant } from './variant.ts';

const NOT_RETAINED = {
  find: 'for (const name of retained(cluster)) wanted.add(name);',
  replace: 'void retained;',
};

const LOGICAL = { within: 200, modes: { slots: true } } as const;

const logicalVariants: readonly Variant[] = [
  {
    ...LOGICAL,
    name: 'former-primary-keeps-slot',
    what: 'a former primary does not take its own slot for a copy, and brings a dropped slot back',
    kinds: ['daemon restart'],
    edits: [{ find: '(listed === true && !uncopied.includes(name))', replace: 'false' }],
  },
  {
    ...LOGICAL,
    name: 'leftovers-promoted',
    what: 'a promotion keeps the copy of a slot that was dropped',
    kinds: ['switchover'],
    edits: [
      {
        find: 'const leftovers = leftoverCopies(situation, sql);',
        replace: 'const leftovers: string[] = [];',
      },
    ],
  },
  {
    ...LOGICAL,
    name: 'stale-slots-at-release',
    what: 'the leader key is released with the slots that the primary had when the switchover began',
    kinds: ['switchover'],
    edits: [{ find: 'if (onDisk === null || !postgres.sql.known)', replace: 'if (true)' }],
  },
  {
    ...LOGICAL,
    name: 'two-phase-not-copied',
    what: 'a copy stays when a subscription enables two_phase',
    kinds: ['switchover'],
    edits: [{ find: 'own.twoPhase !== source?.twoPhase', replace: 'false' }],
  },
  {
    ...LOGICAL,
    name: 'waiting-slot-listed',
    what: 'a slot whose creation still waits counts as lost in a failover',
    kinds: ['node crash'],
    edits: [{ find: "type === 'logical' && !confirmedLsn && !lost", replace: 'false' }],
  },
  {
    ...LOGICAL,
    name: 'loss-not-reported',
    what: 'a new primary takes a slot that it lacks for one that was dropped',
    kinds: ['node crash', 'switchover'],
    edits: [{ find: 'isOwnStatus(primary, cluster) ? [] : slotsOfPrimary(before)', replace: '[]' }],
  },
  {
    ...LOGICAL,
    name: 'initial-copy-dropped',
    what: "doctor offers to drop the slot of a subscription's running initial copy",
    kinds: ['switchover'],
    edits: [
      { find: '(isLogicalOnPrimary && !isLasting(name))', replace: 'false' },
      {
        find: 'if (!isLasting(name)) return releaseInitialCopy(facts, member, name);',
        replace: '',
      },
    ],
  },
];

export const slotVariants: readonly Variant[] = [
  ...logicalVariants,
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
        find: 'isMemberSlot && now - seenAt >= settings.memberSlotsTtlMs',
        replace: 'isMemberSlot && now > seenAt',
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
        find: ': neededBy(situation, sql)',
        replace: ': (void neededBy, cluster.status.slots)',
      },
    ],
  },
];
