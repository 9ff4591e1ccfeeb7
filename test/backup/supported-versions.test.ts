import { expect, it } from 'vitest';
import { compareRelease } from '../../src/backup/supported-versions.ts';

it.each([
  ['2.45', 15],
  ['2.53.1', 17],
  ['2.55.0', 18],
  ['2.100dev', 17],
])('accepts pgBackRest %s for PostgreSQL %i', (release, major) => {
  expect(compareRelease(`pgBackRest ${release}\n`, major)).toBeNull();
});

it.each([
  ['pgBackRest 2.45\n', 16, /2\.45 cannot .* PostgreSQL 16; install pgBackRest 2\.46 or later/],
  ['pgBackRest 2.53\n', 17, /install pgBackRest 2\.53\.1 or later/],
  ['pgBackRest 2.55.1\n', 99, /does not know .* PostgreSQL 99/],
  ['', 17, /does not print a version/],
])('refuses %j for PostgreSQL %i', (output, major, why) => {
  expect(compareRelease(output, major)).toMatch(why);
});
