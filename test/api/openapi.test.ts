/** `/openapi.json` describes what the server really accepts and answers. */
import { Ajv2020 } from 'ajv/dist/2020.js';
import { beforeEach, expect, test } from 'vitest';
import { ROUTES } from '../../src/api/routes.ts';
import { type Ask, FUTURE, listen, Scene, said } from './operating.ts';
import { replica } from './snapshots.ts';

interface Body {
  readonly content: Record<string, { schema: object }>;
}
interface Operation {
  readonly operationId: string;
  readonly parameters?: { name: string }[];
  readonly requestBody?: Body;
  readonly responses: Record<number, Body>;
  readonly security: object[];
}

let scene: Scene;
let ask: Ask;
let document: { components: object; paths: Record<string, Record<string, Operation>> };

beforeEach(async () => {
  scene = new Scene();
  ({ ask } = await listen(scene));
  document = JSON.parse((await ask('GET', '/openapi.json')).text);
});

const ajv = new Ajv2020({ allowUnionTypes: true, keywords: ['components'] });

function errorsOf(body: Body | undefined, type: string, value: unknown): unknown[] {
  const schema = body?.content[type]?.schema ?? expect.fail(`${type} is not documented`);
  const validate = ajv.compile({ ...schema, components: document.components });
  return validate(value) ? [] : (validate.errors ?? []);
}

const operations = (): (Operation & { path: string; method: string })[] =>
  Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, rest]) => ({
      ...rest,
      path,
      method: method.toUpperCase(),
    })),
  );

test('has one operation per route, with its parameters', () => {
  expect(new Set(operations().map(({ operationId }) => operationId)).size).toBe(ROUTES.length);
  expect(document.paths['/readiness']?.get?.parameters).toMatchObject([
    { name: 'lag' },
    { name: 'mode' },
  ]);
});

test.each(['primary', 'replica'])(
  'documents each response of a %s',
  async (role) => {
    if (role === 'replica') scene.snapshot = replica();
    for (const { method, path, responses, requestBody } of operations()) {
      const { status, text, headers } = await ask(method, path, requestBody && { ttl: 20 });
      const type = headers.get('content-type')?.split(';')[0];
      const value = type === 'application/json' ? JSON.parse(text) : text;
      if (type === undefined) expect(responses[status]?.content, path).toEqual({});
      else expect(errorsOf(responses[status], type, value), `${method} ${path}`).toEqual([]);
    }
  },
  30_000,
);

test('declares security on exactly the operations that ask for a password', async () => {
  scene.access = {
    ...scene.access,
    credentials: { username: 'admin', password: 'secret' },
    protectReads: true,
  };
  for (const { method, path, security } of operations()) {
    // This one answers with a health check instead.
    const refusal = path === '/api/db/node' ? 503 : 401;
    expect((await ask(method, path)).status === refusal, `${method} ${path}`).toBe(
      security.length > 0,
    );
  }
});

test.each([
  [{ schedule: FUTURE, role: 'primary', timeout: '2min', postgres_version: '17.1' }, true],
  [{ role: 'master' }, false],
  [{ timeout: [] }, false],
  [{ colour: 'red' }, false],
])('agrees with the server on the restart body %j', async (body, valid) => {
  const { requestBody } = document.paths['/restart']?.post ?? {};
  expect(errorsOf(requestBody, 'application/json', body).length === 0).toBe(valid);
  expect((await ask('POST', '/restart', body)).status).toBe(valid ? 202 : 400);
});

test('matches its own path exactly, and write routes by their literal first segment', async () => {
  expect(said(await ask('OPTIONS', '/openapi.json'))).toEqual([200, '']);
  expect((await ask('GET', '/openapi.json/x')).status).toBe(503);
  expect((await ask('POST', '/reload/x')).status).toBe(202);
  expect((await ask('POST', '/%72eload')).status).toBe(501);
});
