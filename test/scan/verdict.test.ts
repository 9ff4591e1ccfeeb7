import { expect, it } from 'vitest';
import { type MemberView, verdictOn } from '../../src/scan/verdict.ts';

type View = Omit<MemberView, 'member'>;

const page = (lsn: number, digest: number, tuples = [7]): View => ({
  state: 'valid',
  lsn,
  digest,
  tuples,
});
const absent: View = { state: 'absent', lsn: 0, digest: 0, tuples: [] };
const empty = page(90, 1, []);
const invalid: View = { ...absent, state: 'invalid', digest: 99 };
const named = (views: readonly View[]): MemberView[] =>
  views.map((view, index) => ({ ...view, member: `n${index + 1}` }));

it.each<[string, View[], string | string[]]>([
  ['the same content with other LSNs', [page(10, 50), page(20, 50)], 'equal'],
  ['an empty page that one member lacks', [empty, absent], 'equal'],
  ['an invalid page beside equal ones', [page(10, 50), invalid, page(10, 50)], 'equal'],
  ['a short file on one of two', [page(10, 50), absent], ['n2']],
  ['a short file that two of three share', [absent, absent, page(10, 50)], ['n1', 'n2']],
  ['a lost write on one of two', [page(10, 50), page(20, 60, [8])], ['n1']],
  [
    'a lost write that two of three share',
    [page(10, 50), page(10, 50), page(20, 60, [7, 8])],
    ['n1', 'n2'],
  ],
  ['a lost VACUUM', [page(10, 50), empty, empty], ['n1']],
  ['a changed value on one of three', [page(10, 50), page(10, 60), page(10, 50)], ['n2']],
  ['a changed value on one of two', [page(10, 50), page(10, 60)], 'undecided'],
  [
    'a changed value, and an old page that breaks no tie',
    [page(20, 50), page(20, 60), page(10, 70)],
    'undecided',
  ],
  [
    'a later page of another table on one of three',
    [page(10, 50), page(10, 50), page(20, 60, [8])],
    'undecided',
  ],
])('judges %s', (_name, views, expected) => {
  expect(verdictOn('heap', named(views))).toEqual(
    typeof expected === 'string' ? { kind: expected } : { kind: 'wrong', members: expected },
  );
});

it('needs another LSN to accuse a page of an access method that it does not know', () => {
  expect(verdictOn('other', named([page(10, 50), page(10, 60), page(10, 50)])).kind).toBe('equal');
  expect(verdictOn('other', named([page(20, 50), page(10, 60), page(20, 50)])).kind).toBe('wrong');
});
