/**
 * Which standbys `/sync` lists, and how long commits wait for them. standby_timeout is the subject: unset, it
 * is half of the ttl, which outlasts every deadline here. So no case can pass by the default wait or by a lease.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { FAST_FAILOVER } from '../../../src/machines/daemon/config.ts';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { tellOnFailure } from '../daemon/watching.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 60_000;
const TEST = { timeout: 300_000 };
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const tenure = { ...FAST_FAILOVER, standby_timeout: undefined, takeover_limit: 20 };
  const postgresql = { parameters: { max_standby_streaming_delay: -1 } };
  const dcs = { ttl: 600, retry_timeout: 10, synchronous_mode: 'quorum', tenure, postgresql };
  cluster = await Cluster.start(lab, {
    dcs,
    haproxy: false,
  });
  await (await cluster.healthy()).query('CREATE TABLE report ()');
}, 180_000);
afterAll(() => lab.close());

async function untilSyncLists(...standbys: readonly Node[]): Promise<void> {
  const wanted = standbys.map(({ name }) => name).join(',');
  await waitFor(`/sync to list ${wanted}`, DEADLINE_MS, async (seen) => {
    const { value = '{}' } = (await cluster.etcd.get('/service/demo/sync')) ?? {};
    seen(value);
    return (JSON.parse(value) as { sync_standby?: string }).sync_standby === wanted;
  });
}

/** The primary and its two standbys, once both are listed in `/sync`. */
async function ready(): Promise<readonly [Node, Node, Node]> {
  tellOnFailure(cluster.nodes);
  for (const node of cluster.nodes) if (!node.isRunning()) await node.start();
  const primary = await cluster.healthy(DEADLINE_MS);
  const [first, second] = cluster.others(primary.name) as [Node, Node];
  await untilSyncLists(first, second);
  return [primary, first, second];
}

async function setTags(node: Node, tags: Readonly<Record<string, unknown>>): Promise<void> {
  node.configure({ tags });
  await node.rest('/reload', { method: 'POST', deadlineMs: DEADLINE_MS });
}

/** This closes no connection, and the machine goes on accepting new ones. */
function freeze(node: Node): () => void {
  const thaw = node.freeze();
  onTestFinished(thaw);
  return thaw;
}

async function commit(primary: Node): Promise<void> {
  await guarantee('no recovery', async () => {
    const client = await primary.connect({ statementMs: DEADLINE_MS });
    await client.query('INSERT INTO report DEFAULT VALUES').finally(() => client.end());
  });
}

/** Kills the primary under load. Returns once `next` has all acknowledged rows and acknowledges a commit. */
async function failOver(old: Node, next: Node, table: string): Promise<void> {
  const writer = await SteadyWriter.start({ port: old.postgresPort, table });
  onTestFinished(() => writer.stop());
  await writer.acknowledges(20);
  await old.killEverything();
  await writer.stop();
  await guarantee('lost commit', async () =>
    expect(await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS })).toBe(next),
  );
  await commit(next);
  await everyRow(writer, next, DEADLINE_MS);
}

const logOf = (node: Node): string => readFileSync(node.log, 'utf8');

it(
  'drops a silent standby of an idle primary, so that the other one can take over',
  TEST,
  async () => {
    const [primary, survivor, lost] = await ready();
    const thaw = freeze(lost);
    await untilSyncLists(survivor);
    await failOver(primary, survivor, 'silent').finally(thaw);
  },
);

it('lists a nofailover standby only while no other one streams', TEST, async () => {
  const [primary, candidate, tagged] = await ready();
  await setTags(tagged, { nofailover: true });
  onTestFinished(() => setTags(tagged, { nofailover: undefined }));
  await untilSyncLists(candidate);
  const thaw = freeze(candidate);
  await commit(primary);
  await untilSyncLists(tagged);
  thaw();
  await guarantee('no recovery', () => untilSyncLists(candidate));
});

it('ends a query that blocks replay only when commits wait for its standby', TEST, async () => {
  const [primary, winner, reader] = await ready();
  await setTags(winner, { failover_priority: 2 });
  onTestFinished(() => setTags(winner, { failover_priority: undefined }));
  await guarantee('no recovery', () =>
    waitFor('the table on the standby', DEADLINE_MS, () =>
      reader.query('SELECT FROM report').catch(() => undefined),
    ),
  );
  const client = await reader.connect();
  client.on('error', () => undefined);
  onTestFinished(() => client.end());
  await client.query('BEGIN; SELECT FROM report');
  await primary.query('TRUNCATE report');
  await waitFor('blocked replay in the member key', DEADLINE_MS, async () =>
    (await cluster.etcd.get(`/service/demo/members/${reader.name}`))?.value.includes('"blocked"'),
  );
  await client.query('SELECT');

  await failOver(primary, winner, 'blocked');
  await guarantee('no recovery', () => untilSyncLists(reader));
  await expect(client.query('SELECT')).rejects.toThrow();
  expect(logOf(reader)).toContain(`while commits on ${winner.name} wait for this standby`);
});

it('does not wait for a standby whose replay is paused, and leaves it paused', TEST, async () => {
  const [primary, current, paused] = await ready();
  await paused.query('SELECT pg_wal_replay_pause()');
  onTestFinished(async () => {
    await paused.query('SELECT pg_wal_replay_resume()');
  });
  await untilSyncLists(current);
  await failOver(primary, current, 'paused');
  expect(logOf(current)).toContain(`${paused.name} (WAL replay is paused)`);
  expect(await paused.query('SELECT pg_is_wal_replay_paused() AS paused')).toEqual([
    { paused: true },
  ]);
});

it('waits hang_timeout for a slow standby, and standby_timeout for a lost one', TEST, async () => {
  const [primary, local, remote] = await ready();
  for (const node of cluster.nodes) await setTags(node, { zone: node === remote ? 'b' : 'a' });
  const body = { tenure: { ...FAST_FAILOVER, synchronous_cross_zone: true } };
  await primary.rest('/config', { method: 'PATCH', body, deadlineMs: DEADLINE_MS });
  await untilSyncLists(remote);
  freeze(remote);
  const frozenAt = performance.now();
  await commit(primary);
  expect(performance.now() - frozenAt).toBeGreaterThan(8000);
  expect(logOf(primary)).toContain('commits wait up to hang_timeout for a standby in another zone');
  await untilSyncLists(local);
  await local.killEverything();
  await commit(primary);
  expect(logOf(primary)).toContain('commits wait up to standby_timeout for a standby');
});
