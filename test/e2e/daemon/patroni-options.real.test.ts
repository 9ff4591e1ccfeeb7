/** Less common Patroni settings, on one running cluster. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Authority } from '../../support/lab/certificates.ts';
import { Cluster, Lab, type Node } from '../../support/lab/index.ts';
import { ask } from '../../support/lab/rest.ts';
import { logged, logMark, pair, saidBy } from './watching.ts';

const POLL = { timeout: 30_000, interval: 200 };
let lab: Lab;
let cluster: Cluster;
let primary: Node;
let replica: Node;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.create(lab, {
    nodes: 2,
    haproxy: false,
    dcs: { ttl: 10, loop_wait: 3, retry_timeout: 3, primary_race_backoff: 600 },
    config: { bootstrap: { users: { admin: { password: 'admin' } } } },
  });
  await cluster.etcd.demandUsers('etcd-pw');
  const etcd3 = { hosts: undefined, url: `http://root:etcd-pw@${cluster.etcd.hosts}` };
  for (const node of cluster.nodes) node.configure({ etcd3 });
  await cluster.startDaemons();
  ({ primary, replica } = await pair(cluster));
}, 150_000);
afterAll(() => lab.close());

async function reload(changes: Record<string, unknown>, line: RegExp): Promise<void> {
  const mark = logMark(primary);
  primary.configure(changes);
  primary.daemon?.signal('SIGHUP');
  await logged(primary, mark, line);
}

async function memberKey(): Promise<string | undefined> {
  return (await cluster.etcd.get(`/service/demo/members/${primary.name}`))?.value;
}

test('the login in etcd3.url is used and not logged', async () => {
  expect(await memberKey()).toContain('primary');
  expect(saidBy(primary)).not.toContain('etcd-pw');
});

test('bootstrap.users creates no role, as in Patroni 4', async () => {
  expect(await primary.query("SELECT FROM pg_roles WHERE rolname = 'admin'")).toEqual([]);
  expect(saidBy(primary)).toMatch(/bootstrap.users is ignored: .*post_bootstrap/);
});

test('a reload applies log.loggers', async () => {
  await reload(
    { log: { level: 'ERROR', loggers: { 'patroni.config': 'INFO' } } },
    /reloading the local/,
  );
  const mark = logMark(primary);
  await primary.rest('/reload', { method: 'POST', deadlineMs: 20_000 });
  await logged(primary, mark, /reloading the local/);
  await reload({ log: { loggers: { 'patroni.api': 'INFO' } } }, /reloading the local/);
  expect(mark.since()).not.toContain('POST /reload');
  await primary.rest('/reload', { method: 'POST', deadlineMs: 20_000 });
  await logged(primary, mark, /POST \/reload/);
  await reload({ log: undefined }, /reloading the local/);
});

test('a reload to an occupied restapi.listen keeps the previous address', async () => {
  const restapi = primary.config.restapi;
  const taken = `127.0.0.1:${replica.restPort}`;
  await reload({ restapi: { listen: taken, connect_address: taken } }, /ERROR: reload failed/);
  primary.configure({ restapi });
  expect((await primary.rest('/primary')).status).toBe(200);
  expect(await memberKey()).not.toContain(taken);
});

test('in failsafe mode a reload keeps the REST address while etcd is unreachable', async () => {
  const failsafe = (on: boolean) =>
    primary.rest('/config', { method: 'PATCH', body: { failsafe_mode: on }, deadlineMs: 20_000 });
  await failsafe(true);
  const list = async () => (await cluster.etcd.get('/service/demo/failsafe'))?.value;
  await expect.poll(list, POLL).toContain(replica.name);
  const { restapi } = replica.config;
  const address = `127.0.0.1:${await lab.port()}`;
  const mark = logMark(replica);
  replica.configure({ restapi: { listen: address, connect_address: address } });
  cluster.etcd.member(0).pause();
  try {
    replica.daemon?.signal('SIGHUP');
    expect(await logged(replica, mark, /reload failed|now listens/)).toContain(
      'while etcd is unreachable',
    );
    expect((await replica.rest('/patroni')).status).toBe(200);
  } finally {
    cluster.etcd.member(0).resume();
    replica.configure({ restapi });
  }
  await expect.poll(async () => (await failsafe(false)).status, POLL).toBe(200);
  ({ primary, replica } = await pair(cluster));
});

test('a reload moves the REST API and switches between HTTP and HTTPS', async () => {
  const postmaster = primary.postmaster();
  const address = `127.0.0.1:${await lab.port()}`;
  await reload({ restapi: { listen: address, connect_address: address } }, /now listens/);
  await expect.poll(memberKey, POLL).toContain(`http://${address}/patroni`);
  await expect(primary.rest('/primary')).rejects.toThrow('ECONNREFUSED');

  const authority = new Authority(lab.path('tls'));
  const tls = { ...authority.issue('rest'), cafile: authority.file, verify_client: 'optional' };
  await reload({ restapi: tls }, /now listens .*HTTPS/);
  const trust = { authority: authority.file };
  expect((await ask(`https://${address}/primary`, { trust })).status).toBe(200);
  expect((await ask(`https://${address}/reload`, { trust, method: 'POST' })).status).toBe(403);
  await expect.poll(memberKey, POLL).toContain(`https://${address}/patroni`);

  await reload({ restapi: { certfile: undefined } }, /now listens .*\(HTTP\)/);
  expect((await ask(`http://${address}/primary`, {})).status).toBe(200);
  expect(primary.postmaster()).toEqual(postmaster);
});

test('primary_race_backoff delays a failover only until no more WAL arrives', async () => {
  const mark = logMark(replica);
  await primary.killEverything();
  await cluster.waitForPrimary({ not: primary.name });
  expect(mark.since()).toContain('[campaign.backoff]');
});
