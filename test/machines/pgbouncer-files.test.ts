import { expect, it } from 'vitest';
import {
  pgbouncerConfig,
  withCorrections,
  withLookup,
} from '../../src/machines/files/pgbouncer-config.ts';
import { parseUsers, withRoles } from '../../src/machines/files/pgbouncer-users.ts';
import { DEFAULT_PORTS, layoutOf } from '../../src/machines/layout.ts';
import type { Machine } from '../../src/machines/settings.ts';

const machine = { address: '10.0.0.1', layout: layoutOf('/'), ports: DEFAULT_PORTS } as Machine;
const written = pgbouncerConfig(machine);
const settings = {
  auth_user: 'tenure_pgbouncer',
  auth_query: 'SELECT * FROM tenure_pgbouncer.credentials($1)',
  auth_dbname: null,
};

it('gives a PgBouncer with auth_dbname the lookup database, once', () => {
  const text = withLookup(machine, written, settings);
  expect(text).toContain('[databases]\ntenure_pgbouncer = host=127.0.0.1 port=5000\n');
  expect(text).toContain('[pgbouncer]\nauth_dbname = tenure_pgbouncer\n');
  expect(withLookup(machine, text, settings)).toBe(text);
});

it.each(['auth_user', 'auth_query', 'auth_dbname'])("keeps an operator's %s", (key) => {
  expect(withLookup(machine, written, { ...settings, [key]: 'own' })).toBe(written);
});

it('enables prepared statements where they exist, unless the operator has turned them off', () => {
  const off = { max_prepared_statements: '0' };
  const chosen = `${written}max_prepared_statements = 0\n`;
  expect(withCorrections(written, off)).toContain('\nmax_prepared_statements = 200\n');
  expect(withCorrections(written, {})).toBe(written);
  expect(withCorrections(chosen, off)).toBe(chosen);
});

it("copies roles beside the operator's users, and locks one that is gone", () => {
  const roles = new Map(Object.entries({ own: 'copied', 'a"b': 'secret', 'two\nlines': 'x' }));
  const text = withRoles('"own" "kept"\n', roles);
  expect(Object.fromEntries(parseUsers(text))).toEqual({ own: 'kept', 'a"b': 'secret' });
  expect(withRoles(text, roles)).toBe(text);
  expect(parseUsers(withRoles(text, new Map())).get('a"b')).toMatch(/^SCRAM-SHA-256\$4096:AAA/);
});
