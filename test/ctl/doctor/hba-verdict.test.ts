import { expect, it, vi } from 'vitest';
import { admits } from '../../../src/health/hba-verdict.ts';
import { parseRules } from '../../../src/postgres/diagnostics/hba-rules.ts';

it.each([
  ['host all all all md5', false],
  ['local replication all trust', false],
  ['host replication a,rep 10.0.0.0 255.255.255.0 md5', true],
  ['host replication rep 10.0.1.0/24 md5', false],
  ['host replication rep ::/0 md5', false],
  ['hostssl replication rep all md5', false],
  ['host replication rep all reject\nhost replication all all md5', false],
  ['host replication +group all md5', null],
  ['host replication +group all md5\nhost replication all all md5', true],
  ['host replication all db1 reject\nhost replication all all md5', null],
  ['host replication all 10.0.0.0/99 md5', null],
  ['include more.conf\nhost replication all all md5', null],
])('%j admits replication without TLS: %s', (text, expected) => {
  expect(
    admits(parseRules([text]), { database: null, user: 'rep', address: '10.0.0.1', ssl: false }),
  ).toBe(expected);
});

it('keeps no option of a rule, also of a malformed one', () => {
  const rules = parseRules([
    'host all all all ldap ldapbindpasswd=secret',
    'host all all ldap ldapbindpasswd=secret',
    'radiussecrets=secret',
  ]);
  expect(rules.map(({ type }) => type)).toEqual(['host', 'unparsed', 'unparsed']);
  expect(JSON.stringify(rules)).not.toContain('secret');
});

it('judges a login once for each list of rules', () => {
  const [rule] = parseRules(['hostssl shop app 10.0.0.0/24 md5']);
  if (rule === undefined) throw new Error('no rule');
  const type = vi.fn(() => rule.type);
  const rules = [Object.defineProperty({ ...rule }, 'type', { get: type })];
  const login = { database: 'shop', user: 'app', address: '10.0.0.1', ssl: true };
  expect(admits(rules, login)).toBe(true);
  type.mockClear();
  expect(admits(rules, { ...login })).toBe(true);
  expect(type).not.toHaveBeenCalled();

  for (const other of [{ database: null }, { user: 'x' }, { address: '10.0.1.1' }, { ssl: false }])
    expect(admits(rules, { ...login, ...other })).toBe(false);
  expect(admits([], login)).toBe(false);
});
