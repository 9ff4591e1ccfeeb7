/** Every way in which a test can fail to run is reported to .ci/run and to the ledger. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ROOT } from '../support/files.ts';
import type { FileResult } from '../support/results.ts';
import { Scratch } from './ci-scratch.ts';

const HEADER = `import { beforeAll, describe, it } from 'vitest';
import { needs } from '${ROOT}/test/support/needs.ts';
it('runs ü', () => {});
`;

const UNDECLARED = Object.entries({
  skip: "it.skip('a', () => {});",
  todo: "it.todo('a');",
  skipIf: "it.skipIf(true)('a', () => {});",
  runIf: "describe.runIf(false)('s', () => { it('a', () => {}); });",
  option: "it('a', { skip: true }, () => {});",
  context: "it('a', ({ skip }) => skip());",
  condition: "if (process.env.NOT_SET) describe('s', () => { it('a', () => {}); });",
  table: "it.each([])('a', () => {});",
  loop: 'for (const name of [] as string[]) it(name, () => {});',
  return:
    "describe('s', () => {\nit('a', () => {});\nif (Date.now()) return;\nit('b', () => {}); });",
});
const DECLARED = [
  ['test', "it('a', needs(false, 'Patroni'), () => {});", { 1: 'a (needs Patroni)' }],
  [
    'suite',
    "describe('s', needs('', 'root'), () => { describe('t', () => { it.each([1, 2])('a', () => {}); }); });",
    { '1_0_0': 'a (needs root)', '1_0_1': 'a (needs root)' },
  ],
  ['filter', "it('unchosen', () => {});", { 1: 'not chosen' }],
  ['note', "it('a', ({ skip }) => skip(true, 'before 17'));", { 1: 'a (before 17)' }],
] as const;
const COMPLETE = `it('a', needs(true, 'nothing'), () => {});
it.concurrent.each<number>([
  1,
])(
  'b',
  () => {},
);`;

const scratch = new Scratch();
let results: FileResult[];
const resultOf = (name: string) => results.find(({ file }) => file === `test/run/${name}.test.ts`);

beforeAll(() => {
  for (const [name, body] of [...UNDECLARED, ...DECLARED, ['complete', COMPLETE]])
    scratch.write(`test/run/${name}.test.ts`, HEADER + body);
  results = scratch.vitest('--no-isolate', '--maxWorkers=1', '-t', '^(?!unchosen)');
}, 180_000);
afterAll(() => scratch.remove());

it.each(UNDECLARED)('a test that vanishes by %s fails', (name) => {
  expect(resultOf(name)?.failures).toMatchObject([
    { test: expect.stringContaining('skipped without a declared reason') },
  ]);
});

it.each(DECLARED)(
  'a skipped %s is named with its position and its reason',
  (name, _body, reasons) => {
    const skips = Object.entries(reasons).map(([at, reason]) => ({ at, reason }));
    expect(resultOf(name)).toMatchObject({ passed: 1, failures: [], skips });
  },
);

it('a file that skips nothing passes', () => {
  expect(resultOf('complete')).toMatchObject({ passed: 3, failures: [], skips: [] });
});
