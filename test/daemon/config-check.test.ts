/** The parts of a member's check that need no server. */
import { expect, it } from 'vitest';
import type { Config } from '../../src/config/config.ts';
import { overridesOf } from '../../src/daemon/config-check/overrides.ts';
import { type Access, lockouts } from '../../src/daemon/config-check/own-logins.ts';
import { memoryProblem } from '../../src/postgres/conf/shared-memory.ts';

const LOGINS = [
  { purpose: 'daemon', credentials: { username: 'postgres' }, database: 'postgres', address: null },
  {
    purpose: 'replication',
    credentials: { username: 'rep', password: 'x', sslmode: 'verify-full' },
    database: null,
    address: '10.0.0.2',
  },
];
const access = (rule: string): Access => ({
  hba: [rule, 'local all all peer', 'hostssl replication rep all md5'],
  ident: ['admins postgres postgres', 'apps www app'],
  ssl: true,
  systemUser: 'postgres',
});

it.each([
  ['local all all scram-sha-256', 'daemon'],
  ['local all all peer map=apps', 'daemon'],
  ['local all all peer map=admins', null],
  ['host all all all reject', null],
  ['host replication all 10.0.0.0/24 reject', 'replication'],
  ['host replication all 10.1.0.0/24 reject', null],
  ['hostnossl replication all all reject', null],
  ['hostssl replication all all md5 clientcert=verify-full', 'replication'],
  ['host replication all all ldap ldapserver=x', 'replication'],
  ['host replication +guests all reject', null],
])('the rule "%s" locks out: %s', (rule, purpose) => {
  expect(lockouts(LOGINS, access(''), access(rule))).toEqual(
    purpose ? [expect.stringContaining(`(${purpose})`)] : [],
  );
  expect(lockouts(LOGINS, access(rule), access(rule))).toEqual([]);
});

it('finds that a login needs TLS', () => {
  expect(lockouts(LOGINS, access(''), { ...access(''), ssl: false })).toEqual([
    expect.stringMatching(/^ssl = off/),
  ]);
});

it('names what prevails over a change', () => {
  const parameters = { work_mem: '4MB', jit: 'off', max_connections: '50' };
  const config = {
    source: 'main.yml',
    postgresql: { data_dir: '/data', parameters, pg_hba_primary: ['a'] },
  } as unknown as Config;
  const after = {
    postgresql: {
      parameters: { Work_Mem: '8MB', jit: false, max_connections: 90, port: 1, fsync: true },
      pg_hba: ['b'],
    },
  };
  expect(overridesOf(config, { before: {}, after }, "fsync = 'off'").map(Object.values)).toEqual([
    ['postgresql.parameters.work_mem', 'main.yml'],
    ['postgresql.parameters.port', 'postgresql.listen in main.yml'],
    ['postgresql.parameters.fsync', 'ALTER SYSTEM in /data/postgresql.auto.conf'],
    ['postgresql.pg_hba', 'postgresql.pg_hba_primary in main.yml'],
  ]);
});

it("counts huge pages, which a container's memory limit does not include", () => {
  const memory = { bytes: 2 ** 30, hugeBytes: 2 ** 32 };
  expect(memoryProblem(2 ** 31, 'on', memory)).toBeNull();
  expect(memoryProblem(2 ** 31, 'off', memory)).toContain('has 1024 MB');
});
