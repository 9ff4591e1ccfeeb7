/** Bugs in the takeover (rule S13). */
import type { Variant } from './variant.ts';

const modes = { takeover: true, synchronous: 'quorum', standbys: 1, failsafe: false } as const;

export const takeoverVariants: readonly Variant[] = [
  {
    name: 'takeover-one-vote-short',
    what: 'a takeover needs one vote less, so the old primary keeps a quorum',
    within: 100,
    kinds: ['cut nodes'],
    modes,
    edits: [
      { find: 'if (votes.length > sync.quorum)', replace: 'if (votes.length >= sync.quorum)' },
    ],
  },
  {
    name: 'takeover-ignores-lsn',
    what: 'a standby takes over although a voter is ahead of it',
    within: 300,
    kinds: ['node crash', 'isolate'],
    modes,
    edits: [
      {
        find: 'store.writeVote({ ...vote, ...end }, revision)',
        replace: 'store.writeVote({ ...vote, lsn: 1 }, revision)',
      },
    ],
  },
];
