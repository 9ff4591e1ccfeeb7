/** What `tenurectl token` reports when members differ. */
import { beforeEach, expect, it } from 'vitest';
import { Scene } from './scene.ts';

const TOKEN = { name: 'ci', role: 'viewer', createdAt: '2030-01-01', createdBy: 'admin' };
const json = (status: number, body: object) => ({ status, text: JSON.stringify(body) });
const HEALTH_CHECK = json(503, { patroni: {} });

let scene: Scene;
beforeEach(async () => {
  scene = await Scene.of();
});

it('creates a token past a leader that runs Patroni, and warns about that member', async () => {
  scene.reply = (member, request) => {
    if (member === 'n1') return request.startsWith('GET') ? HEALTH_CHECK : { status: 501 };
    return request.startsWith('GET')
      ? json(200, { tokens: [TOKEN] })
      : json(201, { ...TOKEN, token: 'the-secret' });
  };
  expect(await scene.said('token', 'create', 'ci', '--role', 'viewer')).toBe('the-secret\n');
  expect(scene.person.warnings).toEqual([
    'Warning: n1 may not accept the token: it runs Patroni',
    'Created token "ci" with the role viewer. It cannot be shown again.',
  ]);
});

it('prints a new token, but fails, if a member does not come to accept it', async () => {
  scene.reply = async (member, request) => {
    if (request.startsWith('POST')) return json(201, { ...TOKEN, token: 'the-secret' });
    if (member === 'n3') await scene.clock.advance(6000);
    return json(200, { tokens: member === 'n3' ? [] : [TOKEN] });
  };
  await expect(scene.run('token', 'create', 'ci', '--role', 'viewer')).rejects.toThrow(
    'is stored, but is not accepted by n3 yet',
  );
  expect(scene.person.output).toBe('the-secret\n');
});

it('fails a revocation that a member without a member key has not applied', async () => {
  scene.reply = async (member, request) => {
    if (request === 'GET api/db/status')
      return json(200, { scope: 'bench', members: [{ name: 'cut-off', apiUrl: 'http://x' }] });
    if (request.startsWith('DELETE')) return json(200, { own: false });
    if (member === 'n3') return new Error('connection refused');
    if (member === 'cut-off') await scene.clock.advance(6000);
    return json(200, { tokens: member === 'cut-off' ? [TOKEN] : [] });
  };
  await expect(scene.run('token', 'revoke', 'ci')).rejects.toThrow('still accepted by cut-off;');
  expect(scene.person.warnings).toEqual([
    'Warning: n3 may accept the token until it next reads etcd: connection refused',
  ]);
});

it('does not send a secret that was given as the name', async () => {
  await expect(scene.run('token', 'revoke', `tenure_${'x'.repeat(43)}`)).rejects.toThrow(
    'give the name of the token',
  );
  expect(scene.requests).toEqual([]);
});
