import { expect, it } from 'vitest';
import {
  type Copies,
  discardsOf,
  endsRollback,
  type PresentData,
} from '../../src/daemon/site-copy-discards.ts';

const FORMER = { system: '7', version: 17 };
const CLUSTER: PresentData = { known: true, value: FORMER };
const NOTHING: PresentData = { known: true, value: null };
const UNREADABLE: PresentData = { known: false, why: 'I/O error' };
const NO_ROOM = 'its disk has no room for both';

it.each<[string, Partial<Copies>, string | null, string]>([
  ['a cluster', {}, null, 'move aside, delete'],
  ['a cluster beside kept data', { keeps: true }, null, 'move aside, delete'],
  ['the last copy, without room', {}, NO_ROOM, 'refuse'],
  ['the last copy beside kept data, without room', { keeps: true }, NO_ROOM, 'refuse'],
  ['one of two copies, without room', { hasOtherCopy: true }, NO_ROOM, 'delete, delete'],
  [
    'an unfinished clone beside kept data',
    { present: NOTHING, keeps: true },
    null,
    'delete, leave',
  ],
  ['an empty member', { present: NOTHING }, null, 'delete, delete'],
  ['unreadable data beside kept data', { present: UNREADABLE, keeps: true }, null, 'delete, leave'],
  ['unreadable data alone', { present: UNREADABLE }, null, 'move aside, delete'],
  ['unreadable data alone, without room', { present: UNREADABLE }, NO_ROOM, 'refuse'],
  [
    '--delete-first',
    { deleteFirst: true, present: UNREADABLE, keeps: true },
    null,
    'delete, delete',
  ],
])('decides about the present and the kept data of %s', (_case, change, obstacle, expected) => {
  const usual = { deleteFirst: false, present: CLUSTER, keeps: false, hasOtherCopy: false };
  const found = discardsOf({ ...usual, ...change }, obstacle);
  expect('refusal' in found ? 'refuse' : `${found.present}, ${found.kept}`).toBe(expected);
});

it.each<[string, typeof FORMER | null, PresentData, boolean | 'unknown']>([
  ['another system', { system: '6', version: 15 }, CLUSTER, true],
  ['the same system', FORMER, CLUSTER, false],
  ['a copy that cannot be read', FORMER, UNREADABLE, 'unknown'],
  ['a member that gave up nothing', null, UNREADABLE, false],
])("gives up an upgrade's rollback only for another system: %s", (_case, former, present, ends) => {
  const found = endsRollback(former, present);
  expect(found.known ? found.value : 'unknown').toBe(ends);
});
