/** The texts about a member that could not start again. */
import { expect, it } from 'vitest';
import { withoutLineText } from '../../../src/postgres/diagnostics/next-start.ts';

it.each([
  [
    'authentication option not in name=value format: hunter2; line 108 of configuration file "/data/pg_hba.conf"; could not load pg_hba.conf',
    'line 108 of /data/pg_hba.conf is invalid',
  ],
  [
    'line 2 of pg_hba is invalid: invalid authentication method "hunter2"',
    'line 2 of pg_hba is invalid',
  ],
  [
    'syntax error in file "/data/own.conf" line 3, near token "hunter2"; configuration file "/data/own.conf" contains errors',
    'syntax error in file "/data/own.conf" line 3; configuration file "/data/own.conf" contains errors',
  ],
  [
    'could not load server certificate file "a.crt"',
    'could not load server certificate file "a.crt"',
  ],
])('quotes no word of an invalid line: %s', (why, expected) => {
  expect(withoutLineText(why)).toBe(expected);
});
