import { expect, it } from 'vitest';
import { table } from '../../src/ctl/table.ts';

const COLUMNS = [{ title: 'Name' }, { title: 'Lag', right: true }];
const RULE = '+--------+-----+';

it('gives a wide character two columns, and shows a control character as its escape', () => {
  const rows = [
    ['日本語', '1'],
    ['a\tb', '20'],
  ];
  expect(table('shop', COLUMNS, rows).split('\n')).toEqual([
    '+ shop --+-----+',
    '| Name   | Lag |',
    RULE,
    '| 日本語 |   1 |',
    '| a\\tb   |  20 |',
    RULE,
  ]);
});

it('closes a table without rows as patronictl does', () => {
  const rule = '+------+-----+';
  expect(table('', COLUMNS, []).split('\n')).toEqual([rule, '| Name | Lag |', rule, rule]);
});
