import { expect, it } from 'vitest';
import { secretsOf } from '../../src/config/component-options.ts';
import { loadConfig, printConfig } from '../../src/config/index.ts';
import { file, MINIMAL } from '../config/files.ts';

const load = (env: Record<string, string>) => loadConfig(file(MINIMAL), env).config;

it('reads URLs and the password from variables, and prints no password', () => {
  const env = {
    TENURE_POOLERS:
      'postgresql://a:hush%40@[::1]:1/pgbouncer?database=x&database=y&sslmode=require,postgres://b@%2Frun%2FPool:2?password_file=/p',
    TENURE_POOLER_PASSWORD_FILE: file('hush-too\n'),
  };
  expect(load(env).tenure.poolers).toMatchObject([
    {
      host: '::1',
      port: 1,
      user: { username: 'a', password: 'hush@', sslmode: 'require' },
      databases: ['x', 'y'],
    },
    { host: '/run/Pool', port: 2, passwordFile: '/p', databases: [] },
  ]);
  expect(secretsOf(load(env))).toEqual(expect.arrayContaining(['hush@', 'hush-too']));
  expect(printConfig(file(MINIMAL), env)).not.toContain('hush');
});

it.each([
  ['http://u:hush@h:1', 'postgresql://user@host'],
  ['postgresql://u:hush#@h:1', 'percent-encoded'],
  ['postgresql://u:hush%@h:1', 'percent-encoded'],
  ['postgresql://:hush@h:1', 'a user name'],
  ['postgresql://u:hush@h', 'with a port'],
  ['postgresql://u:hush@h:1/app', 'admin console'],
  ['postgresql://u@h:1?pass=hush', 'the parameters'],
  ['postgresql://u:hush@h:1?sslmode=on', 'an sslmode'],
  ['postgresql://u:hush@h:1?password_file=/p', 'not both'],
])('refuses %s without quoting it', (url, cause) => {
  const loading = () => load({ TENURE_POOLERS: url });
  expect(loading).toThrow(new RegExp(`tenure.poolers\\[0].*${cause}`));
  expect(loading).not.toThrow('hush');
});
