/** The REST API of a file without `restapi.authentication` or `restapi.protect_reads`. */
import { expect, test } from 'vitest';
import { denied } from '../../../src/api/http/access.ts';
import { accessFor } from '../../../src/api/http/default-login.ts';
import type { Role } from '../../../src/api/http/login.ts';
import { loadClientFile } from '../../../src/config/client.ts';
import { loadConfig, restAccess } from '../../../src/config/index.ts';
import type { ClusterView } from '../../../src/core/model/model.ts';
import { file, MINIMAL } from '../../config/files.ts';
import { basic, listen, Scene } from '../operating.ts';
import { member, view } from '../snapshots.ts';

const SUPERUSER = `${MINIMAL}    superuser: {password: top-secret}\n`;
const NO_PASSWORD = MINIMAL.replace(', password: rep-secret', '');
const restapi = (text: string, line: string): string => text.replace('restapi:', `$&\n  ${line}`);

const accessOf = (text: string): Scene['access'] => ({
  ...restAccess(loadConfig(file(text), {}).config),
  clientCertificates: false,
});

const DAEMON = { version: '1', incarnation: null };
const CLUSTER = view({
  members: [
    member('n2', {
      apiUrl: 'http://10.0.0.2:8008/patroni',
      tenure: { ...DAEMON, oldestPeer: '1' },
    }),
    member('n3', { apiUrl: 'http://10.0.0.3:8008/patroni', tenure: DAEMON }),
    member('n4', { apiUrl: 'http://10.0.0.4:8008/patroni', tenure: null }),
  ],
  failsafe: { n1: 'http://10.0.0.1:8008/patroni' },
});

interface Request {
  readonly from?: string;
  readonly login?: string;
  readonly role?: Role;
  readonly cluster?: ClusterView | null;
  readonly certified?: true;
}

function statusOf(text: string, request: Request): number {
  const { from: address = '10.9.9.9', login, role = 'admin', cluster = CLUSTER } = request;
  const certified = request.certified ?? false;
  const caller = { address, certified, authorization: login && basic(login).authorization };
  const access = { ...accessOf(text), clientCertificates: certified };
  return denied(accessFor(access, caller, cluster, role), caller, cluster, role)?.status ?? 200;
}

const UNRESOLVED = view({
  members: [member('n2', { apiUrl: 'http://node2:8008/patroni', tenure: null })],
});
const OWN_LOGIN = restapi(SUPERUSER, 'authentication: {username: admin, password: own}');

test.each<[string, string, Request, number]>([
  ['a change without a login', SUPERUSER, {}, 401],
  ["one from a member's machine", SUPERUSER, { from: '10.0.0.2' }, 401],
  ['one from a member that runs Patroni', SUPERUSER, { from: '10.0.0.4' }, 401],
  ['one from a member that is not updated', SUPERUSER, { from: '10.0.0.3' }, 200],
  ['the same, beside a login', OWN_LOGIN, { from: '10.0.0.3' }, 401],
  ['one from this machine', SUPERUSER, { from: '127.0.0.1' }, 401],
  ["the superuser's password", SUPERUSER, { login: 'postgres:top-secret' }, 200],
  ['the replication password', SUPERUSER, { login: 'replicator:rep-secret' }, 401],
  ['that, if the file has no other', MINIMAL, { login: 'replicator:rep-secret' }, 200],
  ["the superuser's, beside a login", OWN_LOGIN, { login: 'postgres:top-secret' }, 401],
  [
    'a published password',
    SUPERUSER.replace('top-secret', 'change-me-1'),
    { login: 'postgres:change-me-1' },
    401,
  ],
  ['a client certificate', SUPERUSER, { certified: true }, 200],
  ['a client certificate, beside a login', OWN_LOGIN, { certified: true }, 401],
  ['anyone, with protect_writes off', restapi(SUPERUSER, 'protect_writes: off'), {}, 200],
  ['anyone, without any password', NO_PASSWORD, {}, 401],
  ['anyone, without any password or etcd', NO_PASSWORD, { cluster: null }, 401],
  ["a member's machine, without any password", NO_PASSWORD, { from: '10.0.0.2' }, 401],
  ['failsafe from elsewhere', SUPERUSER, { role: 'member' }, 401],
  ["failsafe from a member's machine", SUPERUSER, { role: 'member', from: '10.0.0.2' }, 401],
  ['failsafe from this machine', SUPERUSER, { role: 'member', from: '127.0.0.1' }, 401],
  ['failsafe from Patroni', SUPERUSER, { role: 'member', from: '::ffff:10.0.0.4' }, 200],
  ['failsafe from a leader without a key', SUPERUSER, { role: 'member', from: '10.0.0.1' }, 200],
  ['failsafe before etcd was read', SUPERUSER, { role: 'member', cluster: null }, 200],
  ['failsafe while DNS is down', SUPERUSER, { role: 'member', cluster: UNRESOLVED }, 200],
  ['failsafe from Patroni, beside a login', OWN_LOGIN, { role: 'member', from: '10.0.0.4' }, 401],
])('%s', (_name, text, request, status) => {
  expect(statusOf(text, request)).toBe(status);
});

test("tenurectl logs in from a member's file, and does not send the role's password", () => {
  const { username, password } = loadClientFile(file(SUPERUSER)).credentials ?? {};
  expect(password).not.toContain('top-secret');
  expect(statusOf(SUPERUSER, { login: `${username}:${password}` })).toBe(200);
});

test.each([
  [SUPERUSER, 401],
  [OWN_LOGIN, 401],
  [restapi(SUPERUSER, 'protect_reads: off'), 200],
])('only the reads with names of tables and roles need a login (%#)', async (text, status) => {
  const scene = new Scene();
  scene.access = accessOf(text);
  const finding = { id: 'roles.unusable', severity: 'warning', member: 'n1' };
  const findings = ['alice', 'bob'].map((subject) => ({ ...finding, subject }));
  scene.status = {
    ...scene.status,
    health: { level: 'warning', findings },
  } as unknown as Scene['status'];
  const { ask } = await listen(scene);
  for (const path of ['/primary', '/patroni', '/cluster', '/history'])
    expect((await ask('GET', path)).status, path).toBe(200);
  for (const path of ['/config', '/api/db/status', '/failover/status'])
    expect((await ask('GET', path)).status, path).toBe(status);

  const samples = async (headers = {}): Promise<string[] | null> =>
    (await ask('GET', '/metrics', undefined, headers)).text.match(
      /(?<=roles\.unusable.*subject=")\w*/g,
    );
  expect(await samples()).toEqual(status === 200 ? ['alice', 'bob'] : ['']);
  const login = text === OWN_LOGIN ? 'admin:own' : 'postgres:top-secret';
  expect(await samples(basic(login))).toEqual(['alice', 'bob']);
});
