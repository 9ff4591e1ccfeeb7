/** The rule declarations and the page that is generated from them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { rulesMarkdown } from '../../src/core/documentation.ts';
import { RULES_BY_SUBJECT } from '../../src/core/model/rules.ts';

it('declares no rule id under two subjects', () => {
  const ids = Object.values(RULES_BY_SUBJECT).flatMap(Object.keys);
  expect(ids).toEqual([...new Set(ids)]);
});

it('keeps the generated page up to date', () => {
  const page = join(import.meta.dirname, '../../docs/reference/rules.md');
  expect(readFileSync(page, 'utf8')).toBe(rulesMarkdown());
});
