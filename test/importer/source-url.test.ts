import { expect, it } from 'vitest';
import { parseSourceUrl } from '../../src/importer/source-url.ts';

it('prefers the prompt to the URL, and the URL to the environment', () => {
  const url = 'postgres://a%40b:p+%2F@[::1]:6000/my%20db?sslmode=require';
  const env = { PGPASSWORD: 'other', PGPORT: '1', PGSSLROOTCERT: '/ca' };
  expect(parseSourceUrl(url, env)).toEqual({
    side: 'source',
    host: '::1',
    port: 6000,
    database: 'my db',
    user: { username: 'a@b', password: 'p+/', sslmode: 'require', sslrootcert: '/ca' },
  });
  expect(parseSourceUrl(url, env, 'typed').user.password).toBe('typed');
  expect(parseSourceUrl('postgresql:///db?host=/sockets', env).host).toBe('/sockets');
});

it.each([
  ['u:a@hunter2@h/db', 'percent-encoded'],
  ['u:12/hunter2@h/db', 'percent-encoded'],
  ['u:hunter2%@h/db', 'percent-encoded'],
  ['u:hunter2@a,b/db', 'one host'],
  ['u:hunter2@h', 'a host and a database'],
  ['u:hunter2@h:70000/db', 'from 1 to 65535'],
  ['h/db?password=a&hunter2', 'unsupported parameter'],
  ['h/db?sslmode=hunter2', 'sslmode of the source'],
])('refuses %s without showing the password', (rest, message) => {
  const parse = () => parseSourceUrl(`postgresql://${rest}`, {});
  expect(parse).toThrow(message);
  expect(parse).not.toThrow('hunter2');
});
