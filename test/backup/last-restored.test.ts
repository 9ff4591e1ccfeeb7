import { expect, it } from 'vitest';
import { lastRestoreOf, withRestore } from '../../src/backup/last-restored.ts';
import { initialState, type State } from '../../src/backup/state.ts';

const cloned = (state: State, label: string, at: number): State =>
  withRestore(state, { label, at, by: 'clone' });
const CLONED = cloned(initialState(0), 'F', 20);
const WITHOUT_ANNOTATION = { ...initialState(0), verified: { label: 'F', at: 1, verifiedAt: 5 } };

it.each<[string, number | undefined, State | null, object | undefined]>([
  ['nothing recorded', undefined, cloned(initialState(0), 'other', 1), undefined],
  ['a verification, without etcd', 10, null, { at: 10, by: 'verification' }],
  [
    'a verification by an earlier release',
    undefined,
    WITHOUT_ANNOTATION,
    { at: 5, by: 'verification' },
  ],
  ['a clone after a verification', 10, CLONED, { at: 20, by: 'clone' }],
  ['a verification after a clone', 30, CLONED, { at: 30, by: 'verification' }],
])('the last restore with %s', (_name, verifiedAt, state, expected) => {
  expect(lastRestoreOf({ label: 'F', verifiedAt }, state)).toEqual(
    expected && { label: 'F', ...expected },
  );
});

it('keeps one restore for each of the last ten backups', () => {
  const state = [...'abcdefghijkk'].reduce(cloned, initialState(0));
  expect(state.restores?.map(({ label }) => label).join('')).toBe('bcdefghijk');
});
