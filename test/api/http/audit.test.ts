import { beforeEach, expect, test } from 'vitest';
import { type Ask, basic, listen, Scene } from '../operating.ts';
import { raw } from '../serving.ts';

const ADMIN = basic('admin:secret');

let scene: Scene;
let ask: Ask;
let port: number;
let lines: Record<string, unknown>[];
beforeEach(async () => {
  scene = new Scene();
  scene.access = { ...scene.access, credentials: { username: 'admin', password: 'secret' } };
  lines = [];
  ({ ask, port } = await listen(scene, {
    auditLog: (_level, text, fields) => lines.push({ text, ...fields }),
  }));
});

test('logs user, address, outcome and reason on one line', async () => {
  scene.onFailover = () => scene.lead('n2');
  await ask('GET', '/cluster');
  await ask('POST', '/failover/trigger', { reason: 'drill\nERROR:\u001bx' }, ADMIN);
  expect(lines).toEqual([
    {
      text: 'REST: POST /failover/trigger from 127.0.0.1 user "admin" succeeded: 200 Successfully switched over to "n2" (reason: drill ERROR: x)',
      event: 'api.request',
      method: 'POST',
      path: '/failover/trigger',
      address: '127.0.0.1',
      user: 'admin',
      outcome: 'succeeded',
      status: 200,
      reason: 'drill ERROR: x',
    },
  ]);
});

test('logs failures and refusals, without secrets', async () => {
  await ask('PATCH', '/config?token=secret', { note: 'secret' }, ADMIN);
  await ask('DELETE', '/restart', undefined, ADMIN);
  await ask('POST', '/reload', '', basic('secret:admin'));
  await ask('POST', '/nothing');
  await raw(port, 'POST /reload HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n');
  expect(lines.map(({ user, outcome, status }) => `${user} ${outcome} ${status}`)).toEqual([
    'admin succeeded 200',
    'admin failed 404',
    '(unknown) refused 401',
    'null refused 501',
    'null refused 411',
  ]);
  expect(JSON.stringify(lines)).not.toContain('secret');
});

test('names the route of a request with a very long path', async () => {
  await ask('POST', `/reload/${'x'.repeat(400)}`, '', ADMIN);
  expect(lines).toMatchObject([{ path: '/reload/...', status: 202 }]);
});

test('bounds refusals and counts the rest, but omits no accepted request', async () => {
  for (let sent = 0; sent < 40; sent += 1) await ask('POST', '/reload');
  await ask('POST', '/reload', '', ADMIN);
  expect(lines.length).toBeLessThan(30);
  expect(lines.at(-1)).toMatchObject({ outcome: 'succeeded' });
  expect(lines.reduce((sum, { omitted = 0 }) => sum + 1 + Number(omitted), 0)).toBe(41);
});

test('logs repeated failsafe requests once per status', async () => {
  for (const refusal of [null, null, { status: 500, text: 'no' }, null]) {
    scene.refusal = refusal;
    await ask('POST', '/failsafe', { name: 'n2' }, ADMIN);
  }
  expect(lines.map(({ status }) => status)).toEqual([200, 500]);
});
