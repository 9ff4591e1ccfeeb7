/** YAML as people type it: PyYAML's forms, passwords without quotes, and the limits. */
import { expect, it } from 'vitest';
import { parseYaml } from '../../src/config/input/yaml.ts';

const parse = (text: string, warnings: string[] = []) => parseYaml(text, 'test.yml', warnings);
const nested = (levels: number, inner = '1'): string =>
  `${'{a: '.repeat(levels)}${inner}${'}'.repeat(levels)}`;

it.each<[string, unknown]>([
  ['"8MB"# sorts', '8MB'],
  ['[\n  127.0.0.1\n  ]', ['127.0.0.1']],
  ['{\nx: [1,# one\n2], y: "p\nq"\n} # end', { x: [1, 2], y: 'p q' }],
  ['"test -f a &&\n  true"', 'test -f a && true'],
  ["'it''\n\ns'", "it'\ns"],
  ['00:30', '00:30'],
  ['1\r  # CR alone', 1],
])('%j is read as by PyYAML', (text, value) => {
  expect(parse(`s:\n  a: ${text}\n  b: |\n    "x\n  c: ${text}\nt: 1\n`)).toEqual({
    s: { a: value, b: '"x\n', c: value },
    t: 1,
  });
});

it('does not let a forgotten quote swallow the next key', () => {
  expect(() => parse('a: "one\nb: two"\n')).toThrow(/line 1.*closing quote is missing; add it/);
});

it.each([
  '!Secret1',
  '!!Secret1',
  '!Secret1!x',
  '!Secret1 x',
  '*Secret1',
  '|Secret1',
  '>Secret1',
  '"\\USecret1"',
  ']Secret1',
  '{{ Secret1 }}',
  '!',
  '|',
  '|#Secret1',
])('the password %s is refused with line and remedy, and is not printed', (password) => {
  expect(() => parse(`a: 1\npassword: ${password}\n`)).toThrow(/^(?!.*Secret).*line 2.*quotes/s);
});

it.each<[string, unknown]>([
  ['password: 012345', 5349],
  ['password: 1.50', 1.5],
  ['password: #Secret1', null],
  ['password: &Secret1', null],
  ['{password: a,Secret1}', 'a'],
  ['password: Secret1\npassword: "Secret1"', 'Secret1'],
])('%j gives a warning without the password', (text, value) => {
  const warnings: string[] = [];
  expect(parse(text, warnings).password).toBe(value);
  expect(warnings).toEqual([expect.stringMatching(/^test.yml, line \d: (?!.*(Secret|\d))/)]);
});

const doubling = Array.from({ length: 40 }, (_, n) => `k${n + 1}: &k${n + 1} [*k${n}, *k${n}]`);

it.each([
  ['a large text', `a: ${'x'.repeat(2 ** 20)}`, '1 MB'],
  ['aliases that double', `k0: &k0 x\n${doubling.join('\n')}`, '1 MB'],
  ['many tiny values', `a: [${'1,'.repeat(80_000)}]`, '150000 YAML tokens'],
  ['a text of empty lines', `a: |${'\n'.repeat(1_000_000)} x`, '150000 YAML tokens'],
  ['65 levels', nested(65), '64 levels'],
  ['5,000 levels of lists', `a:\n${'- '.repeat(5000)}x`, '64 levels'],
  ['depth through an alias', `x: &x ${nested(40)}\ny: ${nested(40, '*x ')}`, '64 levels'],
  ['an alias of itself', 'a: &a [*a]', '64 levels'],
])('%s: one line names the limit', (_what, text, limit) => {
  expect(() => parse(text)).toThrow(new RegExp(`^test.yml:\\n.*limit of ${limit}$`));
});

it('reads 64 levels, and 20,000 keys', () => {
  expect(JSON.stringify(parse(nested(64)))).toBe(nested(64).replaceAll('a: ', '"a":'));
  const keys = Array.from({ length: 20_000 }, (_, n) => `  k${n}: 1\n`);
  expect(Object.keys(parse(keys.join('')))).toHaveLength(20_000);
});

it('gives one error for a log file', () => {
  expect(() => parse('12:00 INFO: no action: I am n1\n'.repeat(500))).toThrow(/^test.yml:\n.*$/);
});
