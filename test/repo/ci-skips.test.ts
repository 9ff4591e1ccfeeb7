/** Every way in which a test can fail to run shows in the summary of .ci/run. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';

const CHECKOUT = resolve(import.meta.dirname, '../..');
const HEADER = `import { beforeAll, describe, it } from 'vitest';
import { needs } from '${CHECKOUT}/test/support/needs.ts';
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
  ['test', "it('a', needs(false, 'Patroni'), () => {});", '(rest: a): needs Patroni'],
  [
    'suite',
    "describe('s', needs('', 'root'), () => { describe('t', () => { it.each([1, 2])('a', () => {}); }); });",
    '(rest: 2 tests): needs root',
  ],
  ['filter', "it('unchosen', () => {});", '(rest: unchosen): only /^(?!unchosen)/ was chosen'],
  ['note', "it('a', ({ skip }) => skip(true, 'before 17'));", '(rest: a): before 17'],
] as const;
const COMPLETE = `it('a', needs(true, 'nothing'), () => {});
it.concurrent.each<number>([
  1,
])(
  'b',
  () => {},
);`;

let folder: string;
let summary: string;

function write(path: string, text: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
}

function node(...args: readonly string[]): string {
  const env = { PATH: process.env.PATH, TENURE_TEST_REPORT: join(folder, 'reports/rest') };
  return spawnSync(process.execPath, args, { cwd: folder, env, encoding: 'utf8' }).stdout;
}

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-skips-'));
  symlinkSync(join(CHECKOUT, 'node_modules'), join(folder, 'node_modules'));
  for (const [name, body] of [...UNDECLARED, ...DECLARED, ['complete', COMPLETE]])
    write(`test/run/${name}.test.ts`, HEADER + body);
  write('reports/rest.checks', 'SKIPPED chaos quorum: not in share 1/6\n');
  write(
    'vitest.config.mjs',
    `import real from '${CHECKOUT}/vitest.config.ts';
    const { projects, ...shared } = real.test;
    const unit = { name: 'unit', include: ['test/run/*'], pool: 'threads', isolate: false, maxWorkers: 1 };
    export default { cacheDir: 'cache', test: { ...shared, projects: [{ extends: true, test: unit }] } };`,
  );
  node('node_modules/vitest/vitest.mjs', 'run', '--configLoader', 'native', '-t', '^(?!unchosen)');
  summary = node(
    join(CHECKOUT, '.ci/results.mjs'),
    'sum',
    '0',
    'reports/containers',
    'reports/rest',
  );
}, 180_000);
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it.each(UNDECLARED)('a test that vanishes by %s fails', (name) => {
  expect(summary).toContain(`FAILED test/run/${name}.test.ts: skipped without a declared reason`);
});

it.each(DECLARED)('a skipped %s is named with its reason', (name, _body, line) => {
  expect(summary).toContain(`SKIPPED test/run/${name}.test.ts ${line}\n`);
});

it('a skipped check is named', () => {
  expect(summary).toMatch(/^SKIPPED chaos quorum: not in share 1\/6$/m);
});

it('nothing else fails', () => {
  expect(summary).not.toContain('complete.test.ts');
  expect(summary).toMatch(new RegExp(` passed, ${UNDECLARED.length} failed\n$`));
});
