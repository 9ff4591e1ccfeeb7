/** Roles, tokens and protected reads, on a listening API. */
import { beforeEach, describe, expect, test } from 'vitest';
import { identityOf } from '../../src/api/dashboard/session.ts';
import { startApi } from '../../src/api/http/server.ts';
import { Sessions } from '../../src/api/http/sessions.ts';
import { decodeTokens, encodeTokens, generateToken } from '../../src/api/http/tokens.ts';
import { ROUTE_ROLES, routeName } from '../../src/api/roles.ts';
import { ROUTES } from '../../src/api/routes.ts';
import { TOKEN_ROLES, type TokenRole } from '../../src/protocol/tokens.ts';
import { type Ask, basic, listen, Scene, said } from './operating.ts';
import { opened } from './serving.ts';

const ADMIN = basic('admin:secret');
const SECRETS = { viewer: generateToken(), operator: generateToken(), admin: generateToken() };
const TOKENS = TOKEN_ROLES.map((role) => ({
  name: `a-${role}`,
  role,
  sha256: SECRETS[role].sha256,
  createdAt: '2030-01-01T00:00:00.000Z',
  createdBy: 'admin',
}));
const bearer = (secret: string) => ({ authorization: `Bearer ${secret}` });
const as = (role: TokenRole) => bearer(SECRETS[role].secret);

class TokenScene extends Scene {
  key = { key: 'tokens', value: encodeTokens(TOKENS), modRevision: 1 };
  /** How many writes lose to another one. */
  conflicts = 0;

  override get operator(): Scene['operator'] {
    const replace = async (value: string): Promise<boolean> => {
      if (this.conflicts-- > 0) return false;
      this.key = { ...this.key, value };
      this.access = { ...this.access, tokens: decodeTokens(value) ?? [] };
      return true;
    };
    const read = async () => ({ ...this.key, createRevision: 1, leaseId: null });
    return { ...super.operator, tokensKey: { read, replace } };
  }
}

let scene: TokenScene;
let ask: Ask;
let audit: string[];
beforeEach(async () => {
  scene = new TokenScene();
  const credentials = { username: 'admin', password: 'secret' };
  scene.access = { ...scene.access, credentials, tokens: TOKENS, protectReads: true };
  audit = [];
  ({ ask } = await listen(scene, { auditLog: (_level, text) => audit.push(text) }));
});

const status = async (...request: Parameters<Ask>): Promise<number> =>
  (await ask(...request)).status;

test('the table has a role for every route, and for nothing else', () => {
  const routed = ROUTES.filter(({ kind }) => kind !== 'health').map(routeName);
  expect(Object.keys(ROUTE_ROLES).sort()).toEqual(routed.sort());
});

test('no write but the login and logout is open to a viewer', async () => {
  const writes = ROUTES.flatMap((route) =>
    route.kind === 'write' && route.path !== '/api/db/session' ? [route] : [],
  );
  for (const { method, path } of writes)
    expect(said(await ask(method, path, { pause: true }, as('viewer'))), path).toEqual([
      403,
      expect.stringContaining('token "a-viewer" has the role viewer, but this request needs the'),
    ]);
  expect([scene.configs, scene.written, scene.promises, scene.reloads]).toEqual([[], [], [], 0]);
});

test.each([
  ['POST', '/reload', {}, 202],
  ['POST', '/restart', {}, 200],
  ['DELETE', '/switchover', undefined, 404],
  ['PATCH', '/config', { pause: true }, 200],
  ['PATCH', '/config', { pause: null }, 200],
  ['PATCH', '/config', { pause: true, ttl: 20 }, 403],
  ['PATCH', '/config', { pause: { ttl: 20 } }, 403],
  ['PATCH', '/config/x', { postgresql: { parameters: { archive_command: 'true' } } }, 403],
  ['PUT', '/config', { pause: true }, 403],
  ['PUT', '/api/db/keys/config', { config: {}, modRevision: 4 }, 403],
  ['POST', '/reinitialize', {}, 403],
  ['POST', '/api/db/members/n2/reinitialize', {}, 403],
  ['POST', '/failover', { candidate: 'n2' }, 403],
  ['POST', '/failover/trigger', {}, 403],
  ['POST', '/api/db/notifications/test', undefined, 403],
  ['POST', '/api/db/diagnostics', undefined, 403],
  ['POST', '/api/db/report', undefined, 403],
  ['POST', '/api/db/tokens', { name: 'more', role: 'admin' }, 403],
  ['GET', '/api/db/tokens', undefined, 403],
])('an operator: %s %s %j gives %i', async (method, path, body, expected) => {
  expect(await status(method, path, body, as('operator'))).toBe(expected);
  if (expected === 403) expect([scene.configs, scene.written]).toEqual([[], []]);
});

test('an admin token changes the configuration, but cannot act as a member', async () => {
  expect(await status('PATCH', '/config', { ttl: 20 }, as('admin'))).toBe(200);
  expect(await status('POST', '/failsafe', { name: 'n2' }, as('admin'))).toBe(403);
  expect(scene.promises).toEqual([]);
  expect(await status('POST', '/failsafe', { name: 'n2' }, ADMIN)).toBe(200);
});

test('the configuration is swapped only at the revision that the caller has read', async () => {
  const swap = (modRevision: number) =>
    status('PUT', '/api/db/keys/config', { config: { ttl: 20 }, modRevision }, ADMIN);
  expect([await swap(3), scene.configs]).toEqual([409, []]);
  expect(await swap(4)).toBe(200);
  expect(scene.configs).toEqual([{ ttl: 20 }]);
});

test('tokens close an API that has no password, except for failsafe requests', async () => {
  scene.access = { ...scene.access, credentials: null, protectReads: false };
  expect(said(await ask('POST', '/reload'))).toEqual([401, expect.stringContaining('API tokens')]);
  expect(await status('POST', '/reload', '', as('operator'))).toBe(202);
  expect(await status('POST', '/failsafe', { name: 'n2' })).toBe(200);
  scene.access = { ...scene.access, tokens: [] };
  expect(await status('POST', '/reload')).toBe(401);
});

describe('protected reads', () => {
  test('need a login, however the path is written', async () => {
    for (const path of ['/config', '/config/x', '/%63onfig', '/cluster', '/metrics']) {
      expect(await status('GET', path), path).toBe(401);
      expect(await status('HEAD', path), path).toBe(401);
      expect(await status('GET', path, undefined, as('viewer')), path).toBe(200);
    }
    expect(await status('GET', '/config', undefined, ADMIN)).toBe(200);
    expect(await status('GET', '/config', undefined, basic(`x:${SECRETS.viewer.secret}`))).toBe(
      200,
    );
    expect(await status('GET', '/config', undefined, bearer(SECRETS.viewer.sha256))).toBe(401);
  });

  test('leave the health checks and the leader race open', async () => {
    for (const path of ['/primary?watch', '/health', '/liveness', '/readiness', '/patroni'])
      expect(await status('GET', path), path).toBe(200);
    expect(await status('OPTIONS', '/health?standby=n2')).toBe(200);
  });

  test("answer an older daemon's request for a report with a health check", async () => {
    const { status: code, text } = await ask('GET', '/api/db/node');
    expect([code, JSON.parse(text).patroni.name]).toEqual([503, 'n1']);
    expect(said(await ask('GET', '/api/db/node', undefined, ADMIN))).toEqual([200, '{}']);
  });

  test('are off by default, except for the list of tokens', async () => {
    scene.access = { ...scene.access, protectReads: false };
    expect(await status('GET', '/config', undefined, basic('old:password'))).toBe(200);
    expect(await status('GET', '/api/db/tokens')).toBe(401);
  });

  test('limit wrong passwords, without stopping tokens or writes', async () => {
    const api = await startApi({
      status: { snapshot: () => scene.snapshot },
      host: '127.0.0.1',
      port: 0,
      operator: scene.operator,
      rate: { burst: 5, perSecond: 0 },
    });
    opened.push(api);
    const send = async (headers: Record<string, string>, method = 'GET', path = '/config') =>
      (await fetch(`http://127.0.0.1:${api.port}${path}`, { method, headers })).status;
    expect(await send(basic('admin:wrong'))).toBe(401);
    expect(await send(ADMIN)).toBe(429);
    expect(await send(as('viewer'))).toBe(200);
    expect(await send(ADMIN, 'POST', '/reload')).toBe(202);
  });
});

describe('/api/db/tokens', () => {
  const create = (body: object, login = ADMIN) => ask('POST', '/api/db/tokens', body, login);

  test('stores only a hash, names the token in the audit log, and revokes it', async () => {
    scene.conflicts = 2;
    const { token } = JSON.parse((await create({ name: 'ci', role: 'admin' })).text);
    const listed = (await ask('GET', '/api/db/tokens', undefined, bearer(token))).text;
    expect(JSON.parse(listed).tokens.at(-1)).toEqual({
      name: 'ci',
      role: 'admin',
      createdAt: expect.any(String),
      createdBy: 'admin',
    });
    expect(scene.key.value).not.toContain(token);
    await ask('PATCH', '/config', { ttl: 20 }, as('operator'));
    await ask('DELETE', '/api/db/tokens/ci', undefined, bearer(token));
    await ask('POST', '/reload', '', bearer(token));
    expect(audit.map((line) => line.replace(/^.* user /, ''))).toEqual([
      '"admin" succeeded: 201 created token "ci" with the role admin',
      '"token:a-operator" refused: 403 token "a-operator" has the role operator, but this request needs the role admin',
      '"token:ci" succeeded: 200',
      '"(unknown)" refused: 401 the token is unknown or has been revoked',
    ]);
  });

  test.each([
    [{ name: 'a-viewer', role: 'admin' }, 409, 'already exists'],
    [{ name: 'a b', role: 'admin' }, 400, 'a token name has'],
    [{ name: 'ci', role: 'member' }, 400, 'role must be'],
  ])('refuses %j', async (body, code, text) => {
    expect(said(await create(body))).toEqual([code, expect.stringContaining(text)]);
    expect(scene.key.value).toBe(encodeTokens(TOKENS));
  });

  test('creates no first token on an open API', async () => {
    scene.access = { ...scene.access, credentials: null, tokens: undefined };
    expect(said(await create({ name: 'ci', role: 'viewer' }, {}))).toEqual([
      409,
      expect.stringContaining('set restapi.authentication'),
    ]);
  });
});

describe('/api/db/session', () => {
  const PATH = '/api/db/session';
  const OPERATE = ['switchover', 'pause', 'restart'];
  const ALL = [...OPERATE, 'reinitialize'];
  const who = async (login = {}) => JSON.parse((await ask('GET', PATH, undefined, login)).text);
  const open = async (login: Record<string, string>) => ({
    'tenure-session': JSON.parse((await ask('POST', PATH, '', login)).text).session,
  });

  test.each([
    ['password', 'admin', 'admin', ALL, ADMIN],
    ['token', 'a-operator', 'operator', OPERATE, as('operator')],
    ['token', 'a-viewer', 'viewer', [], basic(`admin:${SECRETS.viewer.secret}`)],
    ['none', null, 'viewer', [], {}],
  ])('names a caller by %s as %s', async (via, name, role, actions, login) => {
    scene.access = { ...scene.access, protectReads: false };
    expect(await who(login)).toEqual({
      via,
      name,
      role,
      actions,
      acceptsLogin: true,
      readOnly: null,
    });
  });

  test('without a password, the certificate decides', () => {
    const access = {
      ...scene.access,
      credentials: null,
      tokens: undefined,
      clientCertificates: true,
    };
    const caller = { address: '127.0.0.1', authorization: undefined, certified: false };
    expect(identityOf(access, caller, null)).toMatchObject({
      actions: [],
      acceptsLogin: false,
      readOnly: 'changes need a client certificate',
    });
    expect(
      identityOf(access, { ...caller, certified: true, commonName: 'alice' }, null),
    ).toMatchObject({ via: 'certificate', name: 'alice', role: 'admin', actions: ALL });
  });

  test('refuses a wrong login although reads are open', async () => {
    scene.access = { ...scene.access, protectReads: false };
    for (const method of ['GET', 'POST'])
      expect(await status(method, PATH, undefined, basic('admin:wrong'))).toBe(401);
  });

  test('a session has the role and name of its login until the logout, and opens no other', async () => {
    const session = await open(as('operator'));
    expect(await open(session)).toEqual(session);
    expect(await status('POST', '/reinitialize', {}, session)).toBe(403);
    const body = { leader: 'n1', scheduled_at: '2099-01-01T00:00:00Z' };
    await ask('POST', '/switchover', body, { ...session, 'tenure-ctl-user': 'zo%C3%AB' });
    expect(scene.written[0]?.requestedBy).toBe(
      'token:a-operator at 127.0.0.1 (tenurectl run by zoë)',
    );
    await ask('DELETE', PATH, undefined, session);
    expect(await status('GET', '/config', undefined, session)).toBe(401);
    expect(audit.join()).not.toContain(session['tenure-session']);
  });

  test('a session ends with its password or token', async () => {
    const sessions = [await open(ADMIN), await open(as('viewer'))];
    const reads = () =>
      Promise.all(sessions.map((one) => status('GET', '/config', undefined, one)));
    expect(await reads()).toEqual([200, 200]);
    scene.access = {
      ...scene.access,
      credentials: { username: 'admin', password: 'new' },
      tokens: [],
    };
    expect(await reads()).toEqual([401, 401]);
  });

  test('a caller outside the allowlist logs in, but only to read', async () => {
    scene.access = { ...scene.access, allowlist: ['127.0.0.2'] };
    const session = await open(ADMIN);
    expect(await who(session)).toMatchObject({ name: 'admin', actions: [] });
    expect(await status('POST', '/reload', '', session)).toBe(403);
  });

  test('sessions expire when unused, and are bounded for each user', () => {
    let now = 0;
    const sessions = new Sessions({ now: () => now++ });
    const admin = sessions.open('admin', 'a');
    const others = Array.from({ length: 101 }, () => sessions.open('token:x', 'x'));
    expect(others.filter((id) => sessions.authorizationOf(id))).toEqual(others.slice(1));
    const after = (hours: number) => {
      now += hours * 3_600_000;
      return sessions.authorizationOf(admin);
    };
    expect([11, 11, 13].map(after)).toEqual(['a', 'a', undefined]);
  });
});
