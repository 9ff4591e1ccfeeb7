/** docs/reference/rules.md lists exactly the rule ids that the source uses. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { rules } from '../../src/core/decide.ts';
import { RULES_BY_SUBJECT, rulesMarkdown } from '../../src/core/documentation.ts';

const ROOT = join(import.meta.dirname, '../..');
const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

function matches(glob: string, pattern: RegExp): readonly string[] {
  return globSync(glob, { cwd: ROOT })
    .filter((path) => path !== 'src/core/documentation.ts')
    .flatMap((path) => [...read(path).matchAll(pattern)].map(([, found = '']) => found));
}

it('documents every rule id once, and no other', () => {
  const used = new Set([
    ...rules.map(({ id }) => id),
    // Some decisions are made outside the ordered table.
    ...matches('src/core/**/*.ts', /'([a-z-]+\.[a-z-]+)'/g),
    ...matches('src/{core,ha}/**/*.ts', /\b(?:rule:|decision\(\s*[\w.]+,)\s*'([^']+)'/g),
  ]);
  expect(Object.values(RULES_BY_SUBJECT).flatMap(Object.keys).sort()).toEqual([...used].sort());
});

it('keeps the generated page up to date', () => {
  expect(read('docs/reference/rules.md')).toBe(rulesMarkdown());
});

it('keeps the descriptions out of the daemon', () => {
  expect(matches('src/**/*.ts', /\b(RULES_BY_SUBJECT|rulesMarkdown|documentedLevels)\b/g)).toEqual(
    [],
  );
});
