import { expect, test } from 'vitest';
import { isCrossOrigin } from '../../../src/api/http/origin.ts';
import { ROUTES } from '../../../src/api/routes.ts';
import { listen, Scene } from '../operating.ts';

const origin = 'http://tools.example';
const ALLOW = 'access-control-allow-origin';
const ANYTHING = { [ALLOW]: '*', 'access-control-allow-headers': '*' };

test.each([
  ['curl', {}, {}],
  ['the same origin', { origin: 'http://db:8008' }, ANYTHING],
  ['a default port', { origin: 'http://db', host: 'DB:80' }, {}],
  ['an HTTPS proxy', { origin, 'sec-fetch-site': 'same-origin' }, {}],
  ['a proxy that names the host', { origin, 'x-forwarded-host': 'tools.example, inner' }, {}],
  ['the dashboard behind any proxy', { origin, 'tenure-dashboard': '1' }, {}],
  ['a named origin', { origin, 'sec-fetch-site': 'cross-site' }, { [ALLOW]: origin }],
])('accepts %s', (_name, headers, configured) => {
  expect(isCrossOrigin({ host: 'db:8008', ...headers }, configured)).toBe(false);
});

test.each([
  ['another port', { origin: 'http://db:3000' }, {}],
  ['a sibling site', { 'sec-fetch-site': 'same-site', 'tenure-dashboard': '1' }, {}],
  ['a sandboxed frame', { origin: 'null' }, { [ALLOW]: 'null' }],
  ['a wildcard', { origin }, { [ALLOW]: '*' }],
  [
    'headers that any page may set',
    { origin, 'tenure-dashboard': '1', 'x-forwarded-host': 'tools.example' },
    ANYTHING,
  ],
])('refuses %s', (_name, headers, configured) => {
  expect(isCrossOrigin({ host: 'db:8008', ...headers }, configured)).toBe(true);
});

test.each(['text/plain', 'application/x-www-form-urlencoded'])(
  'protects every write without a password, with a body of %s',
  async (type) => {
    const { ask } = await listen(new Scene(), {
      headers: () => ({ [ALLOW]: 'http://ops.example' }),
    });
    for (const { method, path } of ROUTES.filter((route) => route.kind === 'write'))
      expect((await ask(method, path, '{}', { origin, 'content-type': type })).status, path).toBe(
        403,
      );
    expect((await ask('GET', '/cluster', undefined, { origin })).status).toBe(200);
    expect((await ask('POST', '/reload', '', { origin: 'http://ops.example' })).status).toBe(202);
  },
);
