/** Every way to set up a cluster gives safe defaults. The ways that need containers call the same checks in their suites. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { createCluster } from '../../../src/client/index.ts';
import { found, PORTS, siteIn, type TestMachine } from '../../machines/site.ts';
import {
  ACCOUNTS,
  binDir,
  CHECKOUT,
  Cluster,
  Lab,
  type Node,
  PostgresServer,
  TENURE,
} from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';
import { expectSafeDefaults, type Member, type Way } from './checks.ts';

const SOON = { timeout: 60_000, interval: 300 };
const SAMPLE = readFileSync(join(CHECKOUT, 'config.example.yaml'), 'utf8');
/** The lab's stand-in for another machine. */
const REMOTE = { localAddress: '127.0.0.2' };
const MINIMAL = `
scope: demo
bootstrap: {dcs: {}}
postgresql:
  authentication:
    superuser: {password: first-secret}
    replication: {username: replicator, password: second-secret}
`;

let lab: Lab;
// A lab outlives its test, so that a failure can print its logs.
beforeEach(async () => {
  await lab?.close();
  lab = Lab.open();
});
afterAll(() => lab?.close());

/** Gives the node this file instead of the lab's, with only the names, addresses and paths changed. */
function useFile(node: Node, text: string): void {
  const { name, etcd3 } = node.config;
  const [api, server] = [node.restPort, node.postgresPort].map((port) => `127.0.0.1:${port}`);
  node.config = parse(text.replaceAll('10.0.0.0/24', '127.0.0.0/8'), { version: '1.1' });
  node.configure({
    name,
    etcd3,
    restapi: { listen: api, connect_address: api },
    postgresql: {
      listen: server,
      connect_address: server,
      data_dir: node.dataDir,
      bin_dir: binDir(),
      pgpass: join(node.folder, 'pgpass'),
      parameters: { unix_socket_directories: node.folder },
    },
    tenure: { state_dir: `${node.dataDir}.tenure` },
  });
}

async function clusterOf(text: string, nodes = 2): Promise<Cluster> {
  const cluster = await Cluster.create(lab, { nodes, haproxy: false });
  for (const node of cluster.nodes) useFile(node, text);
  return cluster;
}

function memberOf(node: Node): Member {
  const { authentication } = node.config.postgresql as { authentication: typeof ACCOUNTS };
  const { password } = authentication.superuser;
  return {
    apis: [`http://127.0.0.1:${node.restPort}`],
    login: { host: '127.0.0.1', port: node.postgresPort, password },
  };
}

/** Starts the first node alone, so that it leads. */
async function start(cluster: Cluster): Promise<Way> {
  const [primary, standby] = [cluster.node('n1'), cluster.node('n2')];
  await primary.start();
  await cluster.waitForPrimary();
  await standby.start();
  await cluster.healthy();
  return { primary: memberOf(primary), standby: memberOf(standby) };
}

async function fromRunningServer(): Promise<Way> {
  const cluster = await Cluster.create(lab, { nodes: 2, haproxy: false });
  const server = await PostgresServer.start(lab, { name: 'running' });
  const dsn = `host=127.0.0.1 port=${server.port} password=${ACCOUNTS.superuser.password}`;
  const text = await run([...TENURE, '--generate-config', '--dsn', dsn]);
  const { replication } = parse(text).postgresql.authentication;
  await server.query(`ALTER ROLE replicator PASSWORD '${replication.password}'`);
  for (const node of cluster.nodes) {
    useFile(node, text);
    node.configure({ postgresql: { authentication: { superuser: ACCOUNTS.superuser } } });
  }
  const address = `127.0.0.1:${server.port}`;
  const place = { data_dir: server.dataDir, listen: address, connect_address: address };
  cluster.node('n1').configure({ postgresql: place });
  const { primary, standby } = await start(cluster);
  const login = { ...primary.login, port: server.port };
  return { primary: { ...primary, login }, standby, keepsServer: true };
}

async function fromInit(): Promise<Way> {
  const machine = siteIn(lab);
  const [db1, db2] = [machine('db1'), machine('db2')];
  await found([db1, db2]);
  const member = (one: TestMachine): Member => ({
    apis: [`https://${one.address}:${PORTS.rest}`],
    login: one.login(PORTS.postgres),
  });
  return { primary: member(db1), standby: member(db2), remote: {} };
}

const WAYS: Readonly<Record<string, () => Promise<Way>>> = {
  init: fromInit,
  'a minimal file': async () => start(await clusterOf(MINIMAL)),
  'the sample': async () => {
    const cluster = await clusterOf(SAMPLE.replaceAll('change-me', 'my-own'));
    return { ...(await start(cluster)), remote: REMOTE };
  },
  '--generate-sample-config': async () => {
    const cluster = await clusterOf(await run([...TENURE, '--generate-sample-config']));
    return { ...(await start(cluster)), remote: REMOTE };
  },
  '--generate-config': fromRunningServer,
};

it.each(Object.entries(WAYS))('%s gives safe defaults', { timeout: 300_000 }, async (_, setUp) => {
  await expectSafeDefaults(await setUp());
});

it("creates no cluster with the sample's passwords", async () => {
  const node = (await clusterOf(SAMPLE, 1)).node('n1');
  await node.start();
  await expect
    .poll(() => readFileSync(node.log, 'utf8'), SOON)
    .toContain(
      'the sample passwords are public; set your own in postgresql.authentication.superuser.password, postgresql.authentication.replication.password, postgresql.authentication.rewind.password, and restart',
    );
  expect(node.postmaster()).toBeUndefined();
});

it('asks for a login even if the files have no password, and tenurectl has one', async () => {
  const cluster = await clusterOf(`
scope: demo
bootstrap: {dcs: {}}
postgresql:
  use_unix_socket: true
  pg_hba: [local all all peer, host replication replicator 127.0.0.1/32 trust]
  authentication: {replication: {username: replicator}}
`);
  const [n1, n2] = [cluster.node('n1'), cluster.node('n2')];
  const ctl = (...args: string[]): Promise<string> =>
    run([join(CHECKOUT, 'bin/tenurectl'), '-c', n1.configFile, ...args]);
  await Promise.all([n1.start(), n2.start()]);
  await expect.poll(() => ctl('list').catch(String), SOON).toContain('Quorum Standby');
  for (const node of [n1, n2]) {
    expect((await node.rest('/config')).status).toBe(401);
    expect((await node.rest('/config', { method: 'PATCH', body: '{"ttl":41}' })).status).toBe(401);
    expect((await node.rest('/failsafe', { method: 'POST', body: '{}' })).status).toBe(401);
  }
  expect(await ctl('reload', 'demo', 'n2', '--force')).toContain('Reload request received');
  const token = (await ctl('token', 'create', 'ci', '--role', 'viewer')).trim();
  // Only a member that has logged in to the other one knows that server's statistics.
  const headers = { authorization: `Bearer ${token}` };
  await expect
    .poll(async () => (await n2.rest('/api/db/connections', { headers })).json, SOON)
    .toMatchObject({ nodes: [{ maximum: 100 }, { maximum: 100 }] });
});

it('lets the members, tenurectl and the client library work with a minimal file', async () => {
  const rules = ['host all all 127.0.0.1/32', 'hostssl replication all all'];
  const cluster = await clusterOf(MINIMAL);
  for (const node of cluster.nodes)
    node.configure({ postgresql: { pg_hba: rules.map((one) => `${one} scram-sha-256`) } });
  const { primary, standby } = await start(cluster);
  const [n1, n2] = [cluster.node('n1'), cluster.node('n2')];
  const ctl = (...args: string[]): Promise<string> =>
    run([join(CHECKOUT, 'bin/tenurectl'), '-c', n1.configFile, ...args]);

  // Only a member that has logged in to the other one knows that server's statistics.
  const headers = { authorization: `Basic ${btoa('postgres:first-secret')}` };
  await expect
    .poll(async () => (await n1.rest('/api/db/connections', { headers })).json, SOON)
    .toMatchObject({ nodes: [{ maximum: 100 }, { maximum: 100 }] });
  await expect.poll(() => ctl('list'), SOON).toContain('Quorum Standby');
  expect((await n2.rest('/async')).status).toBe(200);

  const hosts = [primary, standby].map(({ login }) => `${login.host}:${login.port}`);
  const pool = createCluster({ hosts, user: 'postgres', password: 'first-secret' });
  onTestFinished(() => pool.close());
  const sql =
    'SELECT pg_is_in_recovery() AS standby, ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()';
  const read = async (): Promise<unknown> => (await pool.read(sql)).rows[0];
  await expect.poll(read, SOON).toEqual({ standby: true, ssl: true });
  for (const noloadbalance of [true, false]) {
    n2.configure({ tags: { noloadbalance } });
    expect(await ctl('reload', 'demo', 'n2', '--force')).toContain('Reload request received');
    await expect.poll(read, SOON).toEqual({ standby: !noloadbalance, ssl: true });
  }

  await ctl('edit-config', '--force', '-s', 'synchronous_mode=off');
  await expect
    .poll(() => n1.query('SELECT sync_state FROM pg_stat_replication'), SOON)
    .toEqual([{ sync_state: 'async' }]);
});
