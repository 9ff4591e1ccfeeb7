/** libpq's variables in the daemon's environment, which PostgreSQL inherits. */
import { afterEach, expect, it, vi } from 'vitest';
import {
  parseConninfo,
  primaryConninfo,
  toolConninfo,
} from '../../../src/postgres/sql/conninfo.ts';

const upstream = { name: 'n1', host: '127.0.0.1', port: 5432 };
const user = { username: 'rep', password: 'secret' };

afterEach(() => {
  vi.unstubAllEnvs();
});

it.each([
  ['PGPASSWORD', 'password', ''],
  ['PGSERVICE', 'password', ''],
  ['PGHOSTADDR', 'hostaddr', ''],
  ['PGTARGETSESSIONATTRS', 'target_session_attrs', 'any'],
])('%s does not decide %s', (variable, keyword, value) => {
  vi.stubEnv(variable, 'other');
  expect(parseConninfo(primaryConninfo('n2', upstream, user, '/pgpass', 17)).get(keyword)).toBe(
    value,
  );
  expect(parseConninfo(toolConninfo('postgres', user, upstream)).get(keyword)).toBe(value);
});

it('PGPASSWORD applies when no password is configured', () => {
  vi.stubEnv('PGPASSWORD', 'other');
  expect(primaryConninfo('n2', upstream, { username: 'rep' }, '/pgpass', 17)).not.toContain(
    'password',
  );
});
