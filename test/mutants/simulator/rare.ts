/** Breaks of what only rare faults call for. */
import type { Variant } from './variant.ts';

export const rareVariants: readonly Variant[] = [
  {
    name: 'watchdog-too-long',
    what: 'the watchdog waits for longer than the lease lasts (S1)',
    within: 50,
    kinds: ['watchdog alone'],
    modes: { watchdog: true, device: 'tight' },
    edits: [
      {
        find: 'await driver.open(seconds);',
        replace: 'await driver.open(100 * seconds);',
      },
    ],
  },
  {
    name: 'watchdog-left-on',
    what: 'the watchdog is not turned off when PostgreSQL has stopped',
    within: 50,
    kinds: ['cut off store'],
    modes: { watchdog: true, device: 'tight' },
    edits: [{ find: '?.close(off)', replace: '?.close(false)' }],
  },
  {
    name: 'lost-directory-serves',
    what: 'a leader without its data directory gives the key away before its server is ended (S1)',
    within: 50,
    kinds: ['directory lost'],
    edits: [
      {
        find: "[{ do: 'killEverything' }, resign",
        replace: '[resign',
      },
    ],
  },
  {
    name: 'other-cluster-leads',
    what: 'nobody compares the system identifier of the data directory with /initialize (S7)',
    within: 100,
    kinds: ['other cluster'],
    edits: [
      {
        find: 'if (own === expected)',
        replace: "if (own !== '')",
      },
    ],
  },
  {
    name: 'stuck-for-ever',
    what: 'a leader keeps the key for a server that its daemon has never heard',
    within: 100,
    kinds: ['hangs unheard', 'wall jump'],
    edits: [
      {
        find: 'STUCK_MS = 30_000',
        replace: 'STUCK_MS = Infinity',
      },
    ],
  },
];
