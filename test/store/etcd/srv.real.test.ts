/** `etcd3.srv`, from the configuration through DNS to a real etcd. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { loadClient } from '../../../src/config/client.ts';
import { EtcdKeyValueStore, type EtcdOptions } from '../../../src/store/etcd/etcd.ts';
import { inspectEtcd } from '../../../src/store/etcd/inspect.ts';
import { Authority } from '../../support/lab/certificates.ts';
import { Etcd } from '../../support/lab/etcd.ts';
import { Lab } from '../../support/lab/index.ts';
import { nameServer } from './name-server.ts';

type Records = Record<string, readonly number[]>;

const CLIENT = '_etcd-client._tcp.db.test';
const clock = new RealClock();
let lab: Lab;
let etcd: Etcd;
let port: number;
let closed: number;

beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab);
  await etcd.put('/key', 'plain');
  port = etcd.member(0).clientPort;
  closed = await lab.port();
});
afterAll(() => lab.close());

async function optionsFor(records: Records, etcd3: object = {}): Promise<EtcdOptions> {
  const { store } = loadClient(
    { path: undefined, storeUrl: undefined, insecure: false },
    { PATRONI_CONFIGURATION: JSON.stringify({ etcd3: { srv: 'db.test', ...etcd3 } }) },
  );
  return {
    ...store,
    ...(store.srv && { srv: { ...store.srv, nameServers: [await nameServer(records)] } }),
  };
}

/** Returns a function that reads the test key. */
async function reader(
  records: Records,
  etcd3: object = {},
): Promise<(timeoutMs?: number) => Promise<unknown>> {
  const store = new EtcdKeyValueStore(await optionsFor(records, etcd3), clock);
  onTestFinished(() => store.close());
  return async (timeoutMs = 20_000) => (await store.range('/key', { timeoutMs })).kvs[0]?.value;
}

it('prefers client records to the other names and to hosts', async () => {
  const read = await reader(
    { [CLIENT]: [closed, port], '_etcd._tcp.db.test': [closed] },
    { hosts: `127.0.0.1:${closed}` },
  );
  expect(await read()).toBe('plain');
});

it('appends srv_suffix to the service name', async () => {
  const read = await reader(
    { [CLIENT]: [closed], '_etcd-blue._tcp.db.test': [port] },
    { srv_suffix: 'blue' },
  );
  expect(await read()).toBe('plain');
});

it('asks the peer ports of server records for the client URLs', async () => {
  const read = await reader({ '_etcd-server._tcp.db.test': [closed, etcd.member(0).peerPort] });
  expect(await read()).toBe('plain');
});

it('prefers ssl records and connects with the configured certificates', async () => {
  const other = Lab.open();
  onTestFinished(() => other.close());
  const authority = new Authority(other.path('tls'));
  const [server, client] = [authority.issue('server'), authority.issue('client')];
  const secure = await Etcd.start(other, 1, {
    security: { authority: authority.file, server, client },
  });
  await secure.put('/key', 'secure');
  const read = await reader(
    { [CLIENT]: [port], '_etcd-client-ssl._tcp.db.test': [secure.member(0).clientPort] },
    { cacert: authority.file, cert: client.certfile, key: client.keyfile },
  );
  expect(await read()).toBe('secure');
});

it.each(['protocol', 'cacert'])('ignores records without TLS when %s asks for TLS', async (key) => {
  const value = key === 'protocol' ? 'https' : new Authority(lab.path('tls')).file;
  const read = await reader({ [CLIENT]: [port] }, { [key]: value });
  await expect
    .poll(() => read(500).catch(String), { timeout: 20_000 })
    .toContain(
      'SRV records such as _etcd-client-ssl._tcp.db.test; DNS: ENOTFOUND; check etcd3.srv',
    );
});

it('falls back on hosts', async () => {
  expect(await (await reader({}, { hosts: etcd.hosts }))()).toBe('plain');
});

it('repeats the lookup until a member responds', async () => {
  const records: Records = {};
  const read = await reader(records);
  const failure = (): Promise<unknown> => read(500).catch(String);
  await expect.poll(failure, { timeout: 20_000 }).toContain('no etcd member found');
  records[CLIENT] = [closed];
  await expect.poll(failure, { timeout: 20_000 }).toContain(`127.0.0.1:${closed}`);
  records[CLIENT] = [port];
  expect(await read()).toBe('plain');
});

it('gives tenurectl doctor the members, or the reason why there is none', async () => {
  const cluster = { namespace: '/service', scope: 'demo', clock };
  expect(await inspectEtcd(await optionsFor({ [CLIENT]: [port] }), cluster)).toMatchObject([
    { url: etcd.member(0).url },
  ]);
  expect(await inspectEtcd(await optionsFor({}), cluster)).toMatchObject([
    { url: 'db.test', status: { why: expect.stringContaining(CLIENT) } },
  ]);
});
