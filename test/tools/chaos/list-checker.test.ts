import { expect, it } from 'vitest';
import { judgeLists, type Transaction } from '../../../scripts/chaos/list-checker.ts';

const read = (node: string, at: number, ...elements: number[]): Transaction => ({
  client: 'c',
  node,
  begunAt: at - 10,
  endedAt: at,
  reads: [{ list: 0, elements }],
});

const append = (node: string, at: number, ...elements: number[]): Transaction => ({
  ...read(node, at, ...elements),
  append: { list: 0, element: elements.at(-1) ?? 0 },
});

/** n2 replaces n1 at 2 s. The final list is 1, 2, 3; 9 is lost, and so is 8, which was cancelled. */
function judged(transaction: Transaction, thawedAt?: number) {
  const transactions = [append('n1', 100, 1), append('n2', 2000, 1, 2), transaction];
  const thaws = thawedAt === undefined ? [] : [{ node: 'n1', from: thawedAt, until: thawedAt }];
  const { violations, ...counts } = judgeLists(
    {
      transactions: transactions.sort((one, other) => one.endedAt - other.endedAt),
      cancelled: new Set([8]),
      thaws,
    },
    new Map([[0, [1, 2, 3]]]),
  );
  return { kinds: violations.map((text) => text.split(':')[0]), ...counts };
}

it.each<[string, Transaction, string[]]>([
  ['a read of a commit whose answer was lost', read('n2', 4000, 1, 2, 3), []],
  ['a read that overlaps an append', read('n2', 2005, 1), []],
  ['a read in another order', read('n2', 4000, 2, 1), ['no prefix']],
  ['a read of a commit that is then lost', read('n1', 500, 1, 9), ['no prefix']],
  ['a lost append', append('n1', 500, 1, 9), ['lost append', 'no prefix']],
  ['a stale read on the present primary', read('n2', 2100, 1), ['stale read']],
  ['a stale read long after the takeover', read('n1', 3100, 1), ['stale read']],
  [
    'a cancelled commit long after the takeover',
    append('n1', 3100, 1, 8),
    ['lost append', 'no prefix', 'stale read'],
  ],
])('judges %s', (_, transaction, kinds) => {
  expect(judged(transaction)).toEqual({ kinds, staleReads: 0, cancelledLost: 0 });
});

it('only counts what an old primary answers before it falls silent', () => {
  const none = { kinds: [], staleReads: 0, cancelledLost: 0 };
  expect(judged(append('n1', 500, 1, 8))).toEqual({ ...none, cancelledLost: 1 });
  expect(judged(read('n1', 600, 1, 8))).toEqual(none);
  expect(judged(read('n1', 2900, 1))).toEqual({ ...none, staleReads: 1 });
  expect(judged(read('n1', 9000, 1), 8900)).toEqual({ ...none, staleReads: 1 });
});
