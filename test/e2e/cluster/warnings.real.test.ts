/** What an operator reads at `log.level: WARNING`. */
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { logged, logMark, pair, replicates, saidBy, tellOnFailure } from '../daemon/watching.ts';

const DEADLINE_MS = 30_000;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const config = { log: { level: 'WARNING', format: 'tenure %(levelname)s: %(message)s' } };
  const dcs = { ttl: 10, retry_timeout: 4 };
  cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, config, dcs });
}, 120_000);
afterAll(() => lab.close());
beforeEach(() => tellOnFailure(cluster.nodes));

const daemonLines = (log: string): string[] => log.match(/^tenure .*/gm) ?? [];

/** Returns a function that waits for a line logged from now on. */
function watch(node: Node): (pattern: RegExp) => Promise<string> {
  const mark = logMark(node);
  return (pattern) => logged(node, mark, pattern, DEADLINE_MS);
}

async function crashCheckpointer(node: Node): Promise<void> {
  const { pid } = await waitFor('the checkpointer', DEADLINE_MS, async () => {
    const sql = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'";
    return (await node.query<{ pid: number }>(sql))[0];
  });
  const logs = watch(node);
  process.kill(pid, 'SIGKILL');
  await logs(/WARNING: PostgreSQL crashed .*a server process/);
}

it('nothing about a bootstrap, a clone, restarts, terminated sessions or a switchover', async () => {
  const { primary, replica } = await pair(cluster);
  const post = { method: 'POST', deadlineMs: DEADLINE_MS };
  for (const node of cluster.nodes) {
    expect((await node.rest('/restart', { ...post, body: {} })).status).toBe(200);
    await cluster.healthy();
    await node.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity
      WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()`);
    await cluster.healthy();
  }
  const body = { leader: primary.name, candidate: replica.name };
  expect((await primary.rest('/switchover', { ...post, body })).status).toBe(200);
  await cluster.healthy();
  const lines = cluster.nodes.flatMap((node) => daemonLines(saidBy(node)));
  // A statement of the daemon that was under way in a terminated session has really failed.
  expect(lines.filter((line) => !line.includes('administrator command'))).toEqual(
    cluster.nodes.map(() => expect.stringContaining('WARNING: the REST API has no login')),
  );
}, 120_000);

it('each crash of a standby', async () => {
  const { replica } = await pair(cluster);
  await crashCheckpointer(replica);
  const logs = watch(replica);
  replica.killPostmaster();
  await logs(/WARNING: PostgreSQL crashed as a standby: .*postmaster/);
}, 120_000);

it('each crash of a primary, and a switchover at the third unless the cause is shared', async () => {
  const { primary, replica } = await pair(cluster);
  const logs = watch(primary);
  primary.killPostmaster();
  await logs(/WARNING: PostgreSQL crashed as the primary: .*postmaster/);
  for (let crash = 2; crash <= 3; crash += 1) {
    expect(await cluster.healthy()).toBe(primary);
    await crashCheckpointer(primary);
  }
  await logs(/WARNING: .*crashed 3 times.*lead\.crash-loop-switchover/);
  await cluster.waitForPrimary({ not: primary.name });

  const successorLogs = watch(replica);
  for (let crash = 1; crash <= 3; crash += 1) {
    await cluster.healthy();
    await crashCheckpointer(replica);
  }
  await successorLogs(new RegExp(`ERROR: .*${primary.name} kept crashing too`));
  await guarantee('no recovery', () =>
    waitFor('the end of crash recovery', DEADLINE_MS, () => replica.query('SELECT')),
  );
  await replicates(replica, primary);
  expect(await cluster.healthy()).toBe(replica);
}, 180_000);

it('a standby that cannot stream, no primary, the failover and the discarded writes', async () => {
  const { primary, replica } = await pair(cluster);
  const [oldLogs, logs, mark] = [watch(primary), watch(replica), logMark(replica)];
  await primary.query('ALTER ROLE replicator NOLOGIN');
  await primary.query('SELECT pg_terminate_backend(pid) FROM pg_stat_replication');
  await primary.query('CREATE TABLE lost AS SELECT generate_series(1, 100000)');
  await logs(/WARNING: .*not permitted to log in.*\[follow\.not-streaming\]/);

  await primary.killEverything();
  await guarantee('lost commit', () =>
    logs(/ERROR: no primary for \d+ s: .*lease .* expired.*maximum_lag_on_failover/),
  );
  await waitFor('the error to be repeated', DEADLINE_MS, () => {
    return daemonLines(mark.since()).filter((line) => line.includes('no primary for')).length > 1;
  });

  const body = { candidate: replica.name };
  await replica.rest('/failover', { method: 'POST', body, deadlineMs: DEADLINE_MS });
  await guarantee('no recovery', async () => {
    await logs(new RegExp(`WARNING: manual failover from ${primary.name} to .*expired`));
    await logs(/WARNING: the cluster has a primary again/);
  });

  await replica.query('ALTER ROLE replicator LOGIN');
  await primary.start();
  await oldLogs(/WARNING: PostgreSQL was not shut down cleanly/);
  await oldLogs(/WARNING: rewinding .* \d+ bytes .*discarded/);
}, 180_000);

it('fencing and no primary, on every node, while etcd is unreachable', async () => {
  const { primary } = await pair(cluster);
  const mark = logMark(primary);
  const watches = cluster.nodes.map(watch);
  await cluster.etcd.members[0]?.kill();
  await guarantee('two writers', async () => {
    for (const logs of watches) await logs(/ERROR: no primary for \d+ s: etcd is unreachable/);
    expect(mark.since()).toMatch(/ERROR: .*lease.*stopping PostgreSQL/);
  });
  expect(mark.since()).not.toMatch(/PostgreSQL (crashed|was shut down)/);
}, 120_000);
