/** Bugs in the handling of a member that has lost WAL (rule S14). */
import type { Variant } from './variant.ts';

const kinds = ['wal lost', 'older snapshot'] as const;
const plain = { standbys: 1, strict: false, failsafe: false, tagged: false } as const;
const priority = { kinds, modes: { ...plain, synchronous: 'on' } } as const;
const quorum = { kinds, modes: { ...plain, synchronous: 'quorum' } } as const;
const asynchronous = { kinds, modes: { ...plain, synchronous: 'off' } } as const;

export const lostWalVariants: readonly Variant[] = [
  {
    name: 'new-daemon-trusts-wal',
    what: 'a daemon that has just started takes its WAL for whole',
    within: 100,
    ...priority,
    edits: [
      {
        find: 'const seen = crashed ? null : (before.wal?.wholeAt ?? null);',
        replace: 'const seen = crashed ? null : (before.wal?.wholeAt ?? own);',
      },
      {
        find: 'if (wholeAt === null) return unverified;',
        replace: 'if (wholeAt === null) return crashed ? unverified : (before.wal ?? { wholeAt });',
      },
    ],
  },
  {
    name: 'crash-keeps-wal-verified',
    what: 'a daemon that has seen its server crash takes the WAL for whole',
    within: 100,
    ...asynchronous,
    edits: [
      {
        find: "const crashed = stop?.at === now && stop.kind !== 'shutdown';",
        replace: 'const crashed = false;',
      },
    ],
  },
  {
    name: 'restart-ignores-peers',
    what: 'a crashed primary restarts in place although a member has more WAL',
    within: 100,
    ...asynchronous,
    edits: [{ find: 'one.isEnd && one.ahead === null', replace: 'one.isEnd' }],
  },
  {
    name: 'leader-does-not-wait',
    what: 'a leader with unverified WAL is promoted before the others have answered',
    within: 100,
    ...priority,
    edits: [{ find: "case 'undecided': {", replace: "case 'undecided': { return null;" }],
  },
  {
    name: 'leader-does-not-give-way',
    what: 'a leader with unverified WAL is promoted although a member has more',
    within: 100,
    ...priority,
    edits: [
      {
        file: 'src/core/leader/restart.ts',
        find: "case 'behind':",
        replace: "case 'behind': return null;",
      },
    ],
  },
  {
    name: 'race-trusts-unverified-wal',
    what: 'the leader race takes the word of a member that may have lost WAL',
    within: 100,
    ...priority,
    edits: [
      {
        find: 'const verdict = compareWal(situation);',
        replace: "const verdict = { is: 'sufficient' };",
      },
    ],
  },
  {
    name: 'comparison-one-member-short',
    what: 'unverified WAL is compared with one member too few',
    within: 300,
    ...quorum,
    edits: [
      {
        find: 'heard.length >= quorum + 2',
        replace: 'heard.length >= quorum + 1',
      },
    ],
  },
  {
    name: 'unverified-standby-votes',
    what: 'a standby that may have lost WAL votes for a takeover',
    within: 300,
    kinds,
    modes: { ...priority.modes, takeover: true },
    edits: [
      {
        find: "if (isWalUnverified(observation.memory)) return 'this standby has not caught up since it started';",
        replace: '',
      },
    ],
  },
  {
    name: 'goes-on-without-new-timeline',
    what: 'a primary that has heard nobody restarts on its timeline, so the standbys do not see the fork',
    within: 100,
    ...asynchronous,
    edits: [
      {
        find: 'otherMembers(situation).every((name) => includesName(covered, name))',
        replace: 'reports.every((one) => one.ahead === null)',
      },
      {
        find: "if (memory.lastRole !== 'primary' || !postgres.walEnd.known) return false;",
        replace: 'if (!postgres.walEnd.known) return true;',
      },
    ],
  },
];
