/** Cancel requests through HAProxy's port for replicas, with two real servers behind it. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { binDir, HAProxy, Lab, PgBouncer, PostgresServer } from '../../support/lab/index.ts';
import { ACCOUNTS, query } from '../../support/lab/postgres.ts';

const SOON = { timeout: 20_000 };
const { username, password } = ACCOUNTS.superuser;
let reads = '';
/** Both servers pass as replicas. The first also passes as the primary, whose check brings the settings. */
const daemon = createServer(({ url, headers }, response) => {
  const passes = url?.startsWith('/replica') || headers['x-haproxy-server-state']?.includes('/n1;');
  response.writeHead(passes ? 200 : 503, { 'tenure-reads': reads }).end();
});
let lab: Lab;
let proxy: HAProxy;
const servers: PostgresServer[] = [];

beforeAll(async () => {
  lab = Lab.open();
  const restPort = await lab.port();
  await once(daemon.listen(restPort, '127.0.0.1'), 'listening');
  for (const name of ['n1', 'n2']) servers.push(await PostgresServer.start(lab, { name }));
  const backends = servers.map(({ name, port }) => ({ name, restPort, postgresPort: port }));
  proxy = await HAProxy.start(lab, backends);
}, 90_000);
afterAll(async () => {
  daemon.close();
  await lab.close();
});

async function sleepers(sql: string): Promise<number> {
  const text = `SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND query = '${sql}'`;
  return (await Promise.all(servers.map((server) => server.query(text)))).flat().length;
}

async function setReads(names: string): Promise<void> {
  reads = names;
  const portOf = async () => (await query({ port: proxy.ports.replicas }, 'SHOW port'))[0]?.port;
  const serversUsed = async () => new Set([await portOf(), await portOf()]).size;
  await expect.poll(serversUsed, SOON).toBe(names === '' ? 1 : 2);
}

const direct = async () => proxy.ports.replicas;
const pooled = async () => (await PgBouncer.start(lab, proxy.ports.replicas)).port;

it.each([
  ['HAProxy', 'spread_reads', direct],
  ['PgBouncer and HAProxy', 'spread_reads', pooled],
  ['HAProxy', '', direct],
  ['PgBouncer and HAProxy', '', pooled],
])(
  'psql cancels a query through %s, with the settings "%s"',
  async (_route, names, portOf) => {
    await setReads(names);
    const port = await portOf();
    const sql = `SELECT pg_sleep(600), ${port}`;
    const args = ['-XAtwc', sql, `host=127.0.0.1 port=${port} user=${username} dbname=postgres`];
    const psql = execa(join(binDir(), 'psql'), args, {
      reject: false,
      env: { PGPASSWORD: password, LC_ALL: 'C' },
    });
    onTestFinished(() => void psql.kill('SIGKILL'));
    await expect.poll(() => sleepers(sql), SOON).toBe(1);
    psql.kill('SIGINT');
    await expect.poll(() => sleepers(sql), SOON).toBe(0);
    expect((await psql).stderr).toContain('canceling statement due to user request');
  },
  60_000,
);

it('spreads clients with different addresses over the replicas', async () => {
  const ports = new Set<number>();
  for (let number = 1; number <= 20; number += 1) {
    const route = { port: proxy.ports.replicas, localAddress: `127.1.0.${number}` };
    ports.add((await query(route, 'SELECT inet_server_port() AS port'))[0]?.port);
  }
  expect(ports).toEqual(new Set(servers.map(({ port }) => port)));
}, 60_000);
