/** Bugs that the simulator found in our own code, put back: it must find them again. */
import type { Variant } from './variant.ts';

export const foundVariants: readonly Variant[] = [
  {
    name: 'found-pause-end',
    what: 'after a pause the fence is not armed until a renewal succeeds (S1)',
    within: 600,
    kinds: ['pause, then cut'],
    edits: [
      {
        find: "if (resumed) fencing.handle({ kind: 'pause-ended', now: clock.now() });",
        replace: 'void resumed;',
      },
    ],
  },
  {
    name: 'found-resume-beside-primary',
    what: 'after a pause a standby is promoted beside a primary whose daemon is stopped (S1)',
    within: 20,
    kinds: ['daemon stopped in a pause'],
    edits: [
      {
        find: '(situation) => orStartStandby(situation, awaitUnfencedPrimary(situation)),',
        replace: '',
      },
    ],
  },
  {
    name: 'found-old-look',
    what: 'the fence trusts a look from before PostgreSQL was started (S1)',
    within: 4500,
    slow: true,
    kinds: ['kill postmaster', 'pause at start', 'store slow', 'cut off store'],
    modes: { failsafe: false, synchronous: 'off' },
    edits: [
      {
        find: 'seenSince <= job.outcome.endedAt',
        replace: 'seenSince < 0',
      },
    ],
  },
  {
    name: 'found-first-back',
    what: 'after an outage of the store the first member that is back takes the lease (F4)',
    within: 600,
    kinds: ['store outage', 'cut nodes', 'cut off store', 'node crash'],
    edits: [
      {
        find: '    behindAbsentMember(situation) ??\n',
        replace: '',
      },
      {
        find: 'peer.answer.known && soon &&',
        replace: 'false && soon &&',
      },
      {
        find: 'const kept = now < keptUntil || isEmptied(cluster.value);',
        replace: 'const kept = false;',
      },
    ],
  },
  {
    name: 'found-deleted-at-election',
    what: 'nobody learns who won a leader key that is deleted between two looks (S1)',
    within: 50,
    kinds: ['delete at election', 'watch break'],
    modes: { failsafe: false, synchronous: 'off' },
    edits: [
      {
        find: 'elected.modRevision > (last?.modRevision ?? 0)',
        replace: 'elected.modRevision < 0',
      },
    ],
  },
  {
    name: 'revoked-leader-unasked',
    what: 'a leader whose lease etcd revoked by mistake is taken for dead (etcd issue 15247)',
    edits: [
      {
        find: '  if (leader !== null) return [];',
        replace: '  if (leader !== null || own) return [];',
      },
    ],
    within: 100,
    kinds: ['leases revoked', 'switchover'],
  },
  {
    name: 'parted-data-started',
    what: 'data that part from the leader’s on one timeline take part in the next race (S6)',
    edits: [
      {
        find: 'if (parted !== null &&',
        replace: 'if (parted === undefined &&',
      },
      {
        find: '.includes(sql?.timeline ?? null) ? parted : null',
        replace: '.includes(sql?.timeline ?? null) ? null : null',
      },
    ],
    within: 250,
    kinds: ['started as a primary', 'switchover', 'node crash', 'isolate', 'daemon restart'],
    modes: {
      synchronous: 'off',
      failsafe: false,
      tagged: false,
      unguarded: false,
      keepsData: true,
    },
  },
  {
    name: 'stray-unnoticed',
    what: 'a standby that was promoted by hand takes part in the race after a winner has taken its number (S6)',
    edits: [{ find: ' ?? promotedByHand(observation)', replace: '' }],
    within: 60,
    kinds: ['promoted by hand'],
    modes: { synchronous: 'off', failsafe: false, tagged: false, unguarded: false },
  },
  {
    name: 'renewed-unread',
    what: 'a leader that can renew and not read keeps its key without a server (F2)',
    edits: [
      {
        find: 'if (calls.proofFailed || lapsed)',
        replace: 'if (lapsed && !name)',
      },
    ],
    within: 500,
    kinds: ['cut from store'],
    modes: { synchronous: 'off', failsafe: false, tagged: false, unguarded: false },
  },
];
