/** Which certificate each route of tenure-machine needs, on its real HTTPS server. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Layout, layoutOf } from '../../../src/machines/layout.ts';
import {
  type MachineRequest,
  machineRequest,
  noBody,
  STATUS,
  send,
} from '../../../src/machines/protocol.ts';
import { ROUTES } from '../../../src/machines/service/routes.ts';
import { listen } from '../../../src/machines/service/server.ts';
import { createAuthority, ensureRequest, issue } from '../../../src/machines/tls/certificates.ts';

const address = '127.0.0.1';
const folder = mkdtempSync(join(tmpdir(), 'routes-'));
const layoutFor = (name: string) => layoutOf(join(folder, name));
const own = layoutFor('database');
let server: Server;

async function machine(name: string, authority: Layout) {
  const layout = layoutFor(name);
  for (const path of [layout.tls, layout.lib]) mkdirSync(path, { recursive: true });
  if (authority.tls === layout.tls) await createAuthority(layout, name);
  const entry = {
    name,
    address,
    witness: name === 'witness',
    request: await ensureRequest(layout),
  };
  writeFileSync(layout.cert, await issue(authority, entry, 3600));
  return entry;
}

beforeAll(async () => {
  const machines = [await machine('database', own), await machine('witness', own)];
  await machine('removed', own);
  await machine('foreign', layoutFor('foreign'));
  const { request } = await machine('other-site', layoutFor('other-site'));
  await machine('removed-there', layoutFor('other-site'));
  const site = { other: { machines: [{ requests: [request] }] } };
  const settings = { address, layout: own, ports: { machine: 0 } };
  const cluster = { machine: settings, read: async () => ({ registry: { machines, site } }) };
  const rounds = () => ({ cluster, rotation: { report: async () => ({}) }, introduce: () => {} });
  const backend = { rounds, status: async () => ({}), log: () => {} };
  server = await listen(settings as never, backend as never);
}, 60_000);

afterAll(() => {
  server.close();
  rmSync(folder, { recursive: true });
});

function sendAs(caller: string, request: MachineRequest<unknown, unknown>, body: object) {
  const { cert, key } = layoutFor(caller);
  const login = caller !== 'nobody' && { cert: readFileSync(cert), key: readFileSync(key) };
  const { port } = server.address() as AddressInfo;
  return send({ host: address, port, ca: readFileSync(own.caCert), ...login }, request, body);
}

async function ask(caller: string, path: string, body: object): Promise<unknown> {
  const answer = await sendAs(caller, machineRequest(path, noBody, noBody, 30_000), body);
  if (answer.known) return answer.value;
  throw new Error(answer.why);
}

it('takes an answer that does not fit its schema for unknown, and tells it from a refusal', async () => {
  const request = { ...STATUS, timeoutMs: 30_000 };
  expect(await sendAs('database', request, {})).toEqual({
    known: false,
    why: `${address}: this release of Tenure cannot read its answer to /status`,
  });
  expect(await sendAs('nobody', request, {})).toMatchObject({ known: false, isRefusal: true });
});

const CALLERS = [
  'database',
  'removed',
  'witness',
  'foreign',
  'other-site',
  'removed-there',
  'nobody',
];
const ADMITTED = [
  [['/inspect', '/join', '/site/join', '/renew', '/recoveries'], CALLERS],
  [
    ['/status', '/rotation', '/introduce', '/routes', '/services', '/restart', '/site/status'],
    ['database', 'removed', 'witness'],
  ],
  [
    [
      '/adoption',
      '/way-back',
      '/report',
      '/site/commits',
      '/site/drill',
      '/recovery/report',
      '/recovery/hold',
      '/recovery/release',
    ],
    ['database', 'removed'],
  ],
  [['/own-settings', '/edit-settings', '/site/version'], ['database']],
  [['/site', '/site/compare'], ['other-site']],
] as const;

it('has an expectation for every route', () => {
  expect([...ROUTES.keys()].sort()).toEqual(ADMITTED.flatMap(([paths]) => paths).sort());
});

it.each(ADMITTED)('%s admit only %s', async (paths, expected) => {
  for (const path of paths) {
    const answers = await Promise.all(CALLERS.map((one) => ask(one, path, [1]).catch(String)));
    const admitted = CALLERS.filter(
      (_one, index) => !/this request needs/.test(`${answers[index]}`),
    );
    expect(admitted, path).toEqual(expected);
  }
});

it('refuses an unknown path, an invalid body and a large one', async () => {
  expect(await ask('witness', '/introduce', { addresses: [] })).toEqual({});
  await expect(ask('database', '/recovery/other', {})).rejects.toThrow('there is no such request');
  for (const body of [{ addresses: 1 }, { addresses: [], more: 'x'.repeat(16_384) }])
    await expect(ask('witness', '/introduce', body)).rejects.toThrow('the request is invalid');
});
