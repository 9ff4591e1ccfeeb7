import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { FINDING_IDS } from '../../src/health/checks/index.ts';
import { ADVICE, TYPED } from './typed-remedies.ts';

it('has a test that types the remedy of each new finding, unless that is only advice', () => {
  expect([...Object.values(TYPED).flat(), ...ADVICE].sort()).toEqual(FINDING_IDS);
});

it.each(Object.entries(TYPED))('finds the remedies in %s', (file, ids) => {
  const text = readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8');
  expect(text).toMatch(/remed(y|ies)/i);
  expect(ids.filter((id) => !text.includes(id))).toEqual([]);
});
