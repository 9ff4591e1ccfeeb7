/** The table of the acts that discard data names tests that exist. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { expect, it } from 'vitest';

const read = (path: string): string =>
  readFileSync(resolve(import.meta.dirname, '../..', path), 'utf8');

const CITATION = /`(test\/[^`]+)` "([^"]+(?:", "[^"]+)*)"/g;

/** The last column of each row. */
const cells = read('docs/contributing/discarding-data.md')
  .split('\n')
  .filter((line) => line.startsWith('| ') && !line.startsWith('| Act |'))
  .map((line) => line.split('|').at(-2)?.trim() ?? '');

it('gives each act its tests', () => {
  expect(cells).not.toEqual([]);
  const isCited = (cell: string): boolean => /^T(; T)*$/.test(cell.replace(CITATION, 'T'));
  expect(cells.filter((cell) => !isCited(cell))).toEqual([]);
});

it('quotes titles that the named files have', () => {
  const missing = [...cells.join('\n').matchAll(CITATION)]
    .filter(([, path = '', titles = '']) =>
      titles.split('", "').some((one) => !read(path).includes(one)),
    )
    .map(([citation]) => citation);
  expect(missing).toEqual([]);
});
