/** A backup taken before a reservation was released does not count as a later election (rule S5). */
import { expect, it } from 'vitest';
import type { TimelineReservations } from '../../../src/core/model/cluster.ts';
import type { ReservationRow } from '../../../src/store/codec/tenure-keys.ts';
import {
  ReturnedReservations,
  withoutNewest,
} from '../../../src/store/reset/returned-reservations.ts';

const at = (modRevision: number, ...claims: ReservationRow[]): TimelineReservations => ({
  claims,
  modRevision,
});
const refused = at(800, [5, 'a'], [6, 'b']);
const allowed = at(900, ...withoutNewest(refused), [6, 'b']);

it.each([
  ['the claim that was given back', refused, true],
  ['an election of the same member in a restored store', at(120, [5, 'a'], [6, 'b']), false],
  ['an election of another one', at(800, [5, 'a'], [6, 'e']), false],
  ['a claim that was used', at(700, [5, 'a']), false],
  ['one that was used at the second try', allowed, false],
])('S5: %s', (_what, found, expected) => {
  const returned = new ReturnedReservations();
  returned.saw(allowed);
  returned.saw(at(950, ...allowed.claims, [7, 'c']));
  expect(returned.has(found)).toBe(expected);
});

it('many released reservations are remembered, with bounded size in etcd and on disk', () => {
  const returned = new ReturnedReservations();
  let claims = withoutNewest(refused);
  for (let revision = 1000; revision < 2000; revision += 2) {
    returned.saw(at(revision - 1, ...claims));
    if (revision % 100 === 0) claims = [...claims, [revision, 'a']];
    claims = withoutNewest(at(revision, ...claims, [revision + 1, 'b']));
  }
  expect(returned.has(refused)).toBe(true);
  expect(JSON.stringify([claims, returned.newest]).length).toBeLessThan(1000);
});

it.each([[null], [7], [{}], [[null, [3]]], [[`6:1:${'x'.repeat(4100)}`]]])(
  'what is no election there is passed over (%#)',
  (junk) => {
    expect(withoutNewest(at(800, [5, 'a', 'c', junk], [6, 'b']))).toEqual(withoutNewest(refused));
  },
);
