/** Replication connections that are half open, and member names that `/sync` cannot hold. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { logged, logMark, replicates, saidBy, tellOnFailure } from '../daemon/watching.ts';

const TIMING = { ttl: 20, retry_timeout: 5 };
let lab: Lab;

beforeEach(() => {
  lab = Lab.open();
});
afterEach(() => lab.close());

/** Proxies the node's PostgreSQL. The result drops the present clients without telling the server. */
async function proxied(node: Node): Promise<() => void> {
  const links: (readonly [Socket, Socket])[] = [];
  const proxy = createServer((client) => {
    const server = connect(node.postgresPort, node.address);
    for (const socket of [client, server]) socket.on('error', () => client.destroy());
    client.pipe(server).pipe(client);
    links.push([client, server]);
  });
  const port = await lab.port();
  await once(proxy.listen(port, node.address), 'listening');
  lab.onClose(async () => {
    proxy.close();
    for (const socket of links.flat()) socket.destroy();
  });
  node.configure({ postgresql: { connect_address: `${node.address}:${port}` } });
  return () => {
    for (const [client, server] of links) {
      server.unpipe(client);
      client.unpipe(server).destroy();
    }
  };
}

it('a half-open link does not lock a standby out of the primary or a cascading source', async () => {
  const dcs = { ...TIMING, postgresql: { parameters: { wal_sender_timeout: 0 } } };
  const cluster = await Cluster.create(lab, { haproxy: false, dcs });
  tellOnFailure(cluster.nodes);
  const [n1, n2, n3] = [cluster.node('n1'), cluster.node('n2'), cluster.node('n3')];
  n2.configure({ tags: { nofailover: true } });
  n3.configure({ tags: { nofailover: true, replicatefrom: 'n2' } });
  const links = [
    { source: n1, standby: n2, cut: await proxied(n1) },
    { source: n2, standby: n3, cut: await proxied(n2) },
  ];
  await cluster.startDaemons();
  for (const { source, standby, cut } of links) {
    await guarantee('no recovery', () =>
      waitFor(`${standby.name} to stream from ${source.name}`, 90_000, async () => {
        const sql = `SELECT 1 FROM pg_stat_replication JOIN pg_replication_slots ON active_pid = pid
        WHERE state = 'streaming' AND slot_name = $1`;
        await standby.query('SELECT 1');
        return (await source.query(sql, [standby.name])).length === 1;
      }),
    );
    const mark = logMark(source);
    cut();
    await replicates(n1, standby);
    await logged(source, mark, new RegExp(`WARNING: terminating the walsender of ${standby.name}`));
  }
}, 240_000);

it('a member with a comma in its name is never made synchronous', async () => {
  const dcs = { ...TIMING, synchronous_mode: true, synchronous_node_count: 2 };
  const cluster = await Cluster.create(lab, { haproxy: false, dcs });
  tellOnFailure(cluster.nodes);
  cluster.node('n2').configure({ tags: { nofailover: true } });
  cluster.node('n3').configure({ name: 'db,3', tags: { nofailover: true } });
  await cluster.startDaemons();
  const primary = await cluster.healthy();
  const sync = await waitFor('n2 in /sync', 30_000, async () => {
    const key = await cluster.etcd.get('/service/demo/sync');
    return key?.value.includes('n2') === true && key;
  });
  expect(JSON.parse(sync.value)).toMatchObject({ sync_standby: 'n2' });
  await replicates(primary, cluster.node('n3'));
  expect(saidBy(primary)).toMatch(/WARNING: .*"db,3" .*synchronous standby: a comma/);
  expect(saidBy(primary)).not.toContain('was set outside Tenure');
}, 180_000);
