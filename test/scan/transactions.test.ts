import { expect, it } from 'vitest';
import { pagesWithLostCommits } from '../../src/scan/lost-commits.ts';
import { endedTransactions, neededSegments } from '../../src/scan/transactions.ts';

const ids = (oldest: number, next: number, more: object = {}) => ({
  ...{
    xid: `${oldest}`,
    oldest_xid: `${oldest}`,
    next_xid: `${next}`,
    oldest_active_xid: `${next}`,
  },
  ...{ multi: '1', oldest_multi: '1', next_multi: '1', version: '15', ...more },
});

it.each([
  ['a new cluster', ids(700, 801), [['pg_xact/0000', 201]]],
  ['a full segment', ids(700, 2 ** 20), [['pg_xact/0000', 262_144]]],
  [
    'a truncation since the checkpoint',
    ids(700, 2 ** 20 + 8, { xid: `${2 ** 20}` }),
    [['pg_xact/0001', 2]],
  ],
  [
    'a wraparound',
    ids(2 ** 32 - 9, 8),
    [
      ['pg_xact/0FFF', 262_144],
      ['pg_xact/0000', 2],
    ],
  ],
  ['the moment after a wraparound', ids(2 ** 32 - 9, 3), [['pg_xact/0FFF', 262_144]]],
  ['multixacts', ids(9, 9, { next_multi: '10' }), [['pg_multixact/offsets/0000', 40]]],
])('knows the segments that are needed after %s', (_name, row, expected) => {
  expect(neededSegments(row).map(({ file, bytes }) => [file, bytes])).toEqual(expected);
});

it('knows no ended transaction after a shutdown checkpoint', () => {
  expect(endedTransactions(ids(700, 801))).toEqual([{ file: 'pg_xact/0000', from: 700, to: 801 }]);
  expect(endedTransactions(ids(700, 801, { oldest_active_xid: '0' }))).toEqual([]);
});

/** 0x55 is four commits, and 0xaa four aborts. Only the first two bytes have ended. */
it.each([
  ['equal pages', '55aa', ['55aa'], []],
  ['a peer that is ahead', '555500', ['555555'], []],
  ['a peer that is behind', '5555', ['5500'], []],
  ['a zeroed page', '0000', ['55aa'], [0]],
  ['a zeroed page that a second member shares', '0000', ['0000', '55aa'], [0]],
  ['a peer with garbage', '55aa', ['1bf6'], []],
  ['a peer with a flipped bit', '5554', ['5555', '5554'], []],
  ['garbage that two peers share', '55aa', ['1bf6', '1bf6'], []],
  ['garbage against two members', '1bf6', ['55aa', '55aa'], [0]],
])('finds lost commits in pg_xact: %s', (_name, own, peers, blocks) => {
  const bytes = (hex: string): Buffer => Buffer.from(hex, 'hex');
  expect(pagesWithLostCommits(bytes(own), peers.map(bytes), { from: 0, to: 8 })).toEqual(blocks);
});
