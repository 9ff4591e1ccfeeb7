/** The client gate's rules, derived from the user's pg_hba.conf (field D39). */
import { posix } from 'node:path';
import { describe, expect, it } from 'vitest';
import { gateFileIn } from '../../../src/postgres/conf/conffile.ts';
import { gateLines } from '../../../src/postgres/conf/hba.ts';

const ACCOUNTS = ['postgres', 'rewind_user'];
const BOTH = '"postgres","rewind_user"';

async function lines(
  text: string,
  others: Readonly<Record<string, string>> = {},
  accounts: readonly string[] = ACCOUNTS,
): Promise<readonly string[] | null> {
  const found: Readonly<Record<string, string>> = { '/etc/pg_hba.conf': text, ...others };
  return await gateLines('/etc/pg_hba.conf', accounts, {
    text: async (path) => found[path] ?? null,
    names: async (folder) => Object.keys(found).filter((path) => posix.dirname(path) === folder),
    resolve: (from, name) => posix.resolve(posix.dirname(from), name),
  });
}

describe("the client gate's pg_hba.conf lines", () => {
  it.each([
    [
      'all users',
      'host all all 0.0.0.0/0 scram-sha-256',
      [`host all ${BOTH} 0.0.0.0/0 scram-sha-256`],
    ],
    ['an account', 'local  all\tpostgres   peer map=x', ['local all "postgres"   peer map=x']],
    ['others only', 'host app app 10.0.0.0/8 md5', []],
    [
      'an account among others',
      'host all app,postgres samenet md5',
      ['host all "postgres" samenet md5'],
    ],
    [
      'a list with blanks',
      'host a, b app, rewind_user samenet md5',
      ['host a,b "rewind_user" samenet md5'],
    ],
    ['replication', 'host replication all samenet md5', ['host replication all samenet md5']],
    [
      'replication and more',
      'hostssl all,replication all 0/0 cert clientcert=verify-full',
      [
        'hostssl replication all 0/0 cert clientcert=verify-full',
        `hostssl all ${BOTH} 0/0 cert clientcert=verify-full`,
      ],
    ],
    [
      'replication by others',
      'host replication standby samenet md5',
      ['host replication standby samenet md5'],
    ],
    ['a database of that name', 'host "replication" app samenet md5', []],
    ['a user called all', 'host all "all" samenet md5', []],
    ['all databases are not replication', 'host all app 0/0 md5', []],
    ['a group', 'host all +admins 0/0 ldap ldapserver=x', []],
    ['a pattern', 'host all /^po 0/0 md5', []],
    ['a refusal', 'host all all 10.1.0.0/16 reject', [`host all ${BOTH} 10.1.0.0/16 reject`]],
    ['a comment', '# host all all 0/0 trust', []],
    ['a comment at the end', 'local all all peer # us', [`local all ${BOTH} peer # us`]],
    ['nothing', '', []],
    ['a quoted name', 'local all "postgres" peer', ['local all "postgres" peer']],
    ['a quoted comment sign', 'local "a#b" all peer', [`local "a#b" ${BOTH} peer`]],
    ['a line that goes on', 'host all \\\n all 0/0 md5', [`host all ${BOTH} 0/0 md5`]],
    [
      'an address and a mask',
      'host all all 10.0.0.0 255.0.0.0 md5',
      [`host all ${BOTH} 10.0.0.0 255.0.0.0 md5`],
    ],
    ['what PostgreSQL refuses too', 'hots all all 0/0 md5', ['hots all all 0/0 md5']],
  ] as const)('%s', async (_what, text, expected) => {
    expect(await lines(text)).toEqual(expected);
  });

  it('keeps the order, as the first line that fits decides', async () => {
    const text = 'local all postgres peer\nhost all app 0/0 md5\nhost all all 0/0 scram-sha-256\n';
    expect(await lines(text)).toEqual([
      'local all "postgres" peer',
      `host all ${BOTH} 0/0 scram-sha-256`,
    ]);
  });

  it("admits only the daemon's accounts, except for replication", async () => {
    const found = await lines('host all all,app,+x,@list samenet md5', { '/etc/list': 'b c' });
    expect(found).toEqual([`host all ${BOTH} samenet md5`]);
  });

  it('expands @file lists, including nested ones', async () => {
    const others = { '/etc/users': 'app, rewind_user\n@more', '/etc/more': '# x\npostgres' };
    expect(await lines('host all @users samenet md5', others)).toEqual([
      `host all ${BOTH} samenet md5`,
    ]);
    expect(await lines('host @dbs all samenet md5', { '/etc/dbs': 'a\nreplication' })).toEqual([
      'host replication all samenet md5',
      `host a ${BOTH} samenet md5`,
    ]);
    expect(await lines('host all @gone samenet md5')).toEqual([]);
  });

  it('reads included files and folders in their place', async () => {
    const others = {
      '/etc/a.conf': 'local all all peer',
      '/etc/d/b.conf': 'include c.conf\nhost all app 0/0 md5',
      '/etc/d/c.conf': 'host all postgres 0/0 md5',
    };
    const text = 'include a.conf\ninclude_if_exists none.conf\nhost replication all 0/0 md5\n';
    expect(await lines(text, others)).toEqual([
      `local all ${BOTH} peer`,
      'host replication all 0/0 md5',
    ]);
    expect(await lines('include "d/b.conf"', others)).toEqual(['host all "postgres" 0/0 md5']);
    expect(await lines('include pg_hba.conf')).toEqual([]);
  });

  it('quotes names that need it', async () => {
    expect(await lines('local all all peer', {}, ['a "b"'])).toEqual(['local all "a ""b""" peer']);
  });

  it('returns null for a missing file', async () => {
    const none = { text: async () => null, names: async () => [], resolve: () => '' };
    expect(await gateLines('/etc/none', ACCOUNTS, none)).toBeNull();
  });
});

it('recognizes a gate in a generated file, with any state directory', () => {
  expect(gateFileIn("hba_file = '/x.tenure/tenure-hba/pg_hba.conf'\n")).toBe(
    '/x.tenure/tenure-hba/pg_hba.conf',
  );
  expect(gateFileIn("hba_file = '/x/pg_hba.conf'\n")).toBeNull();
  expect(gateFileIn('')).toBeNull();
});
