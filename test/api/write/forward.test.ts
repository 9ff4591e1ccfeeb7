import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { generateToken } from '../../../src/api/http/tokens.ts';
import { Authority } from '../../support/lab/certificates.ts';
import { ask as askOverTls } from '../../support/lab/rest.ts';
import { type Ask, basic, listen, Scene, said } from '../operating.ts';
import { serve } from '../serving.ts';
import { replica, view } from '../snapshots.ts';

const PATH = '/api/db/members/n2/restart';

let front: Scene;
let target: Scene;
let ask: Ask;
let port: number;

/** Publishes one api_url for all members. */
function publish(url: string): void {
  const members = view().members.map((member) => ({ ...member, apiUrl: `${url}/patroni` }));
  front.snapshot = { ...front.snapshot, cluster: view({ members }) };
}

beforeEach(async () => {
  front = new Scene();
  target = new Scene();
  target.snapshot = replica({ name: 'n2', cluster: null });
  target.answer = { status: 200, text: 'done by n2', why: null };
  ({ ask, port } = await listen(front));
  publish(`http://127.0.0.1:${(await listen(target)).port}`);
});

test("passes the body to the member and returns the member's answer", async () => {
  expect(said(await ask('POST', PATH))).toEqual([200, 'done by n2']);
  expect(said(await ask('POST', '/api/db/members/n1/restart'))).toEqual([200, front.answer.text]);
  expect((await ask('POST', PATH, { colour: 'red' })).text).toMatch(/Unknown filter.*colour/);
  target.answer = { status: 503, text: 'busy', why: 'cloning' };
  const refused = await ask('POST', '/api/db/members/n%32/reinitialize', { force: true });
  expect([...said(refused), refused.headers.get('tenure-why')]).toEqual([503, 'busy', 'cloning']);
});

test("needs the member's password, even if this node has none", async () => {
  target.access = { ...target.access, credentials: { username: 'admin', password: 'a:b' } };
  expect((await ask('POST', PATH)).headers.get('www-authenticate')).toContain('Basic');
  const { status, headers } = await ask('POST', PATH, {}, { 'tenure-dashboard': '1' });
  expect([status, headers.get('www-authenticate')]).toEqual([401, null]);
  expect((await ask('POST', PATH, {}, basic('admin:a'))).status).toBe(401);
  expect((await ask('POST', PATH, {}, basic('admin:a:b'))).status).toBe(200);
});

test("passes the caller's token on, and the member checks its role", async () => {
  const { secret, sha256 } = generateToken();
  const token = { name: 'ci', role: 'operator', createdAt: '', createdBy: '', sha256 } as const;
  target.access = { ...target.access, tokens: [token] };
  const headers = { authorization: `Bearer ${secret}` };
  expect(said(await ask('POST', PATH, {}, headers))).toEqual([200, 'done by n2']);
  expect((await ask('POST', '/api/db/members/n2/reinitialize', {}, headers)).status).toBe(403);
});

test("applies the member's allowlist to the caller's address", async () => {
  target.access = { ...target.access, allowlist: ['127.0.0.1', '127.0.0.2'] };
  const from = (localAddress: string, headers = {}): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const options = { method: 'POST', localAddress, headers, agent: false };
      request(`http://127.0.0.1:${port}${PATH}`, options, (response) =>
        resolve(response.resume().statusCode),
      )
        .on('error', reject)
        .end();
    });
  expect(await from('127.0.0.2')).toBe(200);
  expect(await from('127.0.0.3')).toBe(403);
  front.access = target.access;
  expect(await from('127.0.0.3', { 'tenure-forwarded-for': '127.0.0.2' })).toBe(403);
});

test("presents the daemon's certificate only for a caller who has shown one", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-forward-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const authority = new Authority(join(folder, 'ca'));
  const client = authority.issue('member');
  const pem = {
    cert: readFileSync(client.certfile),
    key: readFileSync(client.keyfile),
    ca: readFileSync(authority.file),
  };
  const tls = { ...pem, verifyClient: 'optional' } as const;
  front.peerTls = { ...front.peerTls, ...pem };
  target.access = { ...target.access, clientCertificates: true };
  publish(`https://127.0.0.1:${(await listen(target, { tls })).port}`);
  expect(said(await ask('POST', PATH))).toEqual([403, 'client certificate required']);
  const url = `https://127.0.0.1:${(await listen(front, { tls })).port}${PATH}`;
  const trust = { authority: authority.file, client };
  expect((await askOverTls(url, { method: 'POST', trust })).text).toBe('done by n2');
}, 30_000);

test('says why a request did not reach the member', async () => {
  const expectAnswer = async (name: string, status: number, text: string): Promise<void> =>
    expect(said(await ask('POST', `/api/db/members/${name}/restart`))).toEqual([
      status,
      expect.stringContaining(text),
    ]);
  await expectAnswer('n9', 404, 'n9 is not a member');
  await expectAnswer('n3', 502, 'the api_url of n3 leads to n2');
  const withoutRoute = await serve(replica());
  publish(withoutRoute.url);
  await expectAnswer('n2', 501, 'use tenurectl');
  await withoutRoute.server.close();
  await expectAnswer('n2', 502, 'no answer from n2');
});
