import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { slotName } from '../../../src/core/model/names.ts';
import {
  type LocalPostgresOptions,
  localAddress,
  parseListen,
  placesOf,
} from '../../../src/postgres/options.ts';
import { localTarget } from '../../../src/postgres/sql/connect.ts';
import {
  formatConninfo,
  parseConninfo,
  pgpassEntry,
  primaryConninfo,
  toolConninfo,
  toolLogin,
  writePgpass,
} from '../../../src/postgres/sql/conninfo.ts';
import { fc } from '../../e2e/fuzz/draws.ts';

const folder = mkdtempSync(join(tmpdir(), 'tenure-conninfo.'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const UPSTREAM = { name: 'n1', host: '127.0.0.1', port: 5601 };
const USER = { username: 'replicator', password: 'secret' };

test('primary_conninfo matches the fixture', () => {
  expect(primaryConninfo('n2', UPSTREAM, USER, '/srv/tenure/n2.pgpass', 15)).toBe(
    'dbname=postgres user=replicator passfile=/srv/tenure/n2.pgpass host=127.0.0.1 port=5601 sslmode=prefer application_name=n2 gssencmode=prefer channel_binding=prefer',
  );
});

test('primary_conninfo depends on the version and the user’s keywords', () => {
  const user = { username: 'r', sslmode: 'verify-full', sslrootcert: '/a b/ca' };
  expect(primaryConninfo('n2', UPSTREAM, user, '/p', 17)).toBe(
    "dbname=postgres user=r host=127.0.0.1 port=5601 sslmode=verify-full sslrootcert='/a b/ca' application_name=n2 gssencmode=prefer channel_binding=prefer sslnegotiation=postgres",
  );
});

test('tools get the expected DSN', () => {
  expect(toolConninfo('postgres', { username: 'rep' }, { host: 'h', port: 1 })).toBe(
    'dbname=postgres user=rep host=h port=1',
  );
});

test('tools get no secret on their command line', async () => {
  const pgpass = join(folder, 'tool.pgpass');
  const user = {
    username: 'rep',
    password: 'one secret',
    sslmode: 'verify-full',
    sslcert: '/own.pem',
    sslpassword: ' another= secret',
    sslnegotiation: 'direct',
  };
  const login = await toolLogin(pgpass, 'postgres', user, { host: 'h', port: 1 });
  expect(login).toEqual({
    dsn: 'dbname=postgres user=rep host=h port=1 sslmode=verify-full sslcert=/own.pem sslnegotiation=direct service=tenure',
    env: { PGPASSFILE: pgpass, PGSERVICEFILE: `${pgpass}.service` },
  });
  expect(readFileSync(`${pgpass}.service`, 'utf8')).toBe(
    '[tenure]\nsslpassword= another= secret\n',
  );
  for (const file of [pgpass, `${pgpass}.service`]) expect(statSync(file).mode & 0o777).toBe(0o600);
  const lines = toolLogin(
    pgpass,
    'postgres',
    { ...user, sslpassword: 'a\nb' },
    { host: 'h', port: 1 },
  );
  await expect(lines).rejects.toThrow(
    'sslpassword of rep ends with whitespace or contains a line break',
  );
});

test('any values survive a round trip through a connection string', async () => {
  const value = fc.string({ unit: 'binary-ascii' }).filter((text) => !text.includes('\0'));
  await fc.assert(
    fc.property(value, value, value, (user, host, name) => {
      const pairs = [
        ['user', user],
        ['host', host],
        ['application_name', name],
      ] as const;
      expect([...parseConninfo(formatConninfo(pairs))]).toEqual(pairs);
    }),
  );
});

/** As libpq reads the file: a backslash takes the next character as it is. */
function readPgpass(entry: string): string[] {
  const fields = [''];
  for (let at = 0; at < entry.length; at++) {
    const character = entry[at] as string;
    if (character === '\\' && at + 1 < entry.length)
      fields[fields.length - 1] += entry[++at] as string;
    else if (character === ':') fields.push('');
    else fields[fields.length - 1] += character;
  }
  return fields;
}

test('any user and password survive a round trip through the password file', async () => {
  const value = fc.string({ unit: 'binary-ascii' });
  await fc.assert(
    fc.property(value, value, fc.constantFrom('h', '::1', 'a.b'), (username, password, host) => {
      const entry = pgpassEntry(host, 5432, { username, password });
      expect(readPgpass(entry)).toEqual([host, '5432', '*', username, password]);
    }),
  );
});

test('the password file: one entry, no newline, 0600, rewritten for the next user', async () => {
  const path = join(folder, 'pgpass');
  writeFileSync(path, 'old', { mode: 0o644 });
  await writePgpass(path, '127.0.0.1', 5601, USER);
  expect(readFileSync(path, 'utf8')).toBe('127.0.0.1:5601:*:replicator:secret');
  expect(statSync(path).mode & 0o777).toBe(0o600);
  await writePgpass(path, '/run', 5601, { username: 'rewind:er', password: 'a\\b' });
  expect(readFileSync(path, 'utf8')).toBe('localhost:5601:*:rewind\\:er:a\\\\b');
  const below = join(folder, 'lost', 'with', 'tmp');
  await writePgpass(below, 'h', 1, USER);
  expect(readFileSync(below, 'utf8')).toBe('h:1:*:replicator:secret');
  await expect(writePgpass(path, 'h', 1, { username: 'u', password: 'a\nb' })).rejects.toThrow(
    'line break',
  );
});

test.each([
  ['127.0.0.1:5432', ['127.0.0.1'], 5432, '127.0.0.1'],
  ['*:5433', ['*'], 5433, '127.0.0.1'],
  ['0.0.0.0:1', ['0.0.0.0'], 1, '127.0.0.1'],
  ['[::]:1', ['::'], 1, '::1'],
  ['10.0.0.1,127.0.0.1:5432', ['10.0.0.1', '127.0.0.1'], 5432, '127.0.0.1'],
  ['10.0.0.1,localhost:5432', ['10.0.0.1', 'localhost'], 5432, 'localhost'],
  ['10.0.0.1,10.0.0.2:5432', ['10.0.0.1', '10.0.0.2'], 5432, '10.0.0.1'],
  ['a,*:5432', ['a', '*'], 5432, '127.0.0.1'],
  ['[fe80::1]:5432', ['fe80::1'], 5432, 'fe80::1'],
  [':5432', [], 5432, null],
  ['db1', ['db1'], 5432, 'db1'],
])('listen %s', (text, addresses, port, local) => {
  const listen = parseListen(text);
  expect(listen).toEqual({ addresses, port });
  expect(localAddress(listen)).toBe(local);
});

test.each([
  ['/run/a,/tmp', '', '/run/a'],
  ['..', '', ''],
  [undefined, '..', ''],
  [undefined, '/run/b', '/run/b'],
  [undefined, undefined, '/tmp'],
  ['@abstract, /run/c', undefined, '/run/c'],
  ['', undefined, '127.0.0.1'],
])('unix_socket_directories %s, in postmaster.pid %s: %s', async (configured, said, host) => {
  const places = placesOf({ dataDir: join(folder, 'data') } as LocalPostgresOptions);
  rmSync(places.dataDir, { recursive: true, force: true });
  mkdirSync(places.dataDir);
  if (said !== undefined) writeFileSync(places.postmasterPid, `1\n/d\n2\n5432\n${said}\n\n`);
  const target = await localTarget(places, parseListen('*:5432'), true, configured);
  expect(target).toEqual({ host: host || folder, port: 5432 });
});

test('listen without a usable port is refused', () => {
  expect(() => parseListen('h:0')).toThrow('host:port');
  expect(() => parseListen('h:x')).toThrow('host:port');
});

test.each([
  ['n1', 'n1'],
  ['PG-0.example', 'pg_0_example'],
  ['a b', 'au0032b'],
  ['ü', 'u0252'],
  ['x'.repeat(70), 'x'.repeat(63)],
])('slot of member %s is %s', (member, slot) => {
  expect(slotName(member)).toBe(slot);
});
