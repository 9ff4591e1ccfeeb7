/** Mutants of failsafe mode. */
import type { Variant } from './variant.ts';

const modes = { failsafe: true };

export const failsafeVariants: readonly Variant[] = [
  {
    name: 'promise-forgotten',
    what: 'a promise to a leader without the store does not survive the restart of the daemon',
    within: 100,
    kinds: ['promisers restart', 'watch break'],
    modes,
    edits: [
      {
        find: 'kept === null ? null : {',
        replace: "kept === null || kept.leader !== '' ? null : {",
      },
    ],
  },
  {
    name: 'promise-not-open',
    what: 'the saved promise ends one ttl after the first answer, although later answers have extended it',
    within: 100,
    kinds: ['promisers restart', 'watch break'],
    modes,
    edits: [
      {
        find: 'until: OPEN, forMs, boot',
        replace: 'until: Math.min(OPEN, this.#options.clock.now() + forMs), forMs, boot',
      },
    ],
  },
  {
    name: 'promise-removed-early',
    what: 'the saved promise is removed while the leader still relies on it',
    within: 100,
    kinds: ['promisers restart', 'watch break'],
    modes,
    edits: [
      {
        find: 'this.#saveInBackground({ ...kept, until: this.#standing.until, boot: options.boot });',
        replace: 'this.#saveInBackground(null);',
      },
    ],
  },
  {
    name: 'promise-broken',
    what: 'the race does not look at the promise to a leader without the store',
    within: 1500,
    kinds: ['cut in turn', 'cut off store', 'isolate'],
    modes,
    edits: [
      {
        find: '  (situation) => orStartStandby(situation, honorFailsafePromise(situation)),',
        replace: '  (situation) => (honorFailsafePromise(situation), null),',
      },
      {
        find: "if (step.do === 'campaign' && promise !== null && ![name, releasedBy].includes(promise.leader))",
        replace: "if (step.do === 'campaign' && promise !== null && promise.leader === '')",
      },
    ],
  },
  {
    name: 'promise-of-some',
    what: 'a leader without the store goes on although a member has refused or is silent',
    within: 500,
    kinds: ['isolate', 'cut off store', 'cut nodes', 'daemon pause'],
    modes,
    edits: [
      {
        find: 'if (refusals.length > 0) return',
        replace: 'if (refusals.length > 0 && refusals.length === answers.length) return',
      },
    ],
  },
  {
    name: 'list-as-read',
    what: 'a leader without the store asks only those whom it has last read in /failsafe (S3)',
    within: 2000,
    slow: true,
    kinds: ['node crash', 'cut off store', 'isolate', 'daemon crash', 'store lossy'],
    modes,
    edits: [
      {
        find: 'const lists = [read ?? {}, this.#confirmed, ...this.#recent().map(({ list }) => list)];',
        replace: 'const lists = this.#recent().length > 0 && read === null ? [{}] : [read ?? {}];',
      },
    ],
  },
];
