import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { versionsMarkdown } from '../../scripts/build/versions-page.ts';
import { hasBehavior } from '../../src/base/program-versions.ts';

it.each([
  ['revokesLiveLeases', '3.4.9', true],
  ['revokesLiveLeases', '3.4.31', false],
  ['revokesLiveLeases', '3.5.0-rc.1', true],
  ['revokesLiveLeases', '3.6.0', false],
  ['lacksPreparedStatements', 'PgBouncer 1.18.0\nlibevent 2.1.12', true],
  ['lacksPreparedStatements', 'PgBouncer 2.0', false],
  ['lacksPreparedStatements', '', false],
  ['stopsAtPageErrors', 'pgBackRest 2.59.3', false],
  ['stopsAtPageErrors', 'pgBackRest 2.60.0dev', true],
] as const)('%s of %j is %s', (name, version, expected) => {
  expect(hasBehavior(name, version)).toBe(expected);
});

it('keeps the generated page up to date', () => {
  const page = join(import.meta.dirname, '../../docs/reference/versions.md');
  expect(readFileSync(page, 'utf8')).toBe(versionsMarkdown());
});
