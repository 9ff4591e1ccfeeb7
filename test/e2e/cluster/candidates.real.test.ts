/**
 * Which standby is promoted, and with whose WAL. One cluster goes through the cases in turn. While the ttl outlasts the
 * file, every failover is a takeover.
 */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { signalProcess } from '../../support/lab/processes.ts';
import { SHIPPED_TAKEOVER } from '../../support/lab/sample.ts';

const DEADLINE_MS = 60_000;
const PREFIX = '/service/candidates';
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const tenure = SHIPPED_TAKEOVER;
  const parameters = { max_standby_streaming_delay: -1 };
  const dcs = { ttl: 600, synchronous_mode: 'quorum', tenure, postgresql: { parameters } };
  cluster = await Cluster.start(lab, { scope: 'candidates', dcs, haproxy: false });
}, 180_000);
afterAll(() => lab.close());

async function key(name: string) {
  return JSON.parse((await cluster.etcd.get(`${PREFIX}/${name}`))?.value ?? '{}');
}

/** The primary, then the standbys by name. */
async function roles(): Promise<[Node, Node, Node]> {
  const primary = await cluster.healthy(DEADLINE_MS);
  return [primary, ...cluster.others(primary.name)] as [Node, Node, Node];
}

async function syncLists(...nodes: Node[]): Promise<void> {
  await expect
    .poll(async () => (await key('sync')).sync_standby, { timeout: DEADLINE_MS })
    .toBe(nodes.map(({ name }) => name).join(','));
}

async function tag(node: Node, name: string, value: true | undefined): Promise<void> {
  node.configure({ tags: { [name]: value } });
  node.daemon?.signal('SIGHUP');
  await expect
    .poll(async () => (await key(`members/${node.name}`)).tags?.[name], { timeout: DEADLINE_MS })
    .toBe(value);
}

async function stopWalsender(primary: Node, standby: Node): Promise<void> {
  const senders = await primary.query(
    'SELECT pid FROM pg_stat_replication WHERE application_name = $1',
    [standby.name],
  );
  const sender = primary.postgresProcesses().find(({ pid }) => pid === senders[0]?.pid);
  if (sender === undefined) throw new Error(`${standby.name} has no walsender`);
  signalProcess(sender, 'SIGSTOP');
}

/** Commits a table of 1000 rows, and waits until these standbys have received it. */
async function write(primary: Node, table: string, ...standbys: Node[]): Promise<void> {
  await primary.query(`CREATE TABLE ${table} AS SELECT generate_series(1, 1000)`);
  const [written] = await primary.query('SELECT pg_current_wal_flush_lsn() AS lsn');
  for (const standby of standbys)
    await guarantee('no recovery', () =>
      waitFor(`${table} on ${standby.name}`, DEADLINE_MS, async () => {
        const has = 'SELECT WHERE pg_last_wal_receive_lsn() >= $1';
        return (await standby.query(has, [written?.lsn])).length > 0;
      }),
    );
}

async function failsOverTo(old: Node, expected: Node, table: string): Promise<void> {
  await old.killEverything();
  const next = await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS });
  await guarantee('lost commit', async () => {
    expect(next.name).toBe(expected.name);
    expect(await next.query(`SELECT FROM ${table}`)).toHaveLength(1000);
  });
  await old.start();
}

async function forecastIs(asked: Node, expected: Node): Promise<void> {
  const winner = async () =>
    ((await asked.rest('/api/db/status')).json as ClusterStatus).failoverCandidate;
  await expect.poll(winner, { timeout: DEADLINE_MS }).toBe(expected.name);
}

it('fast-forwards from a nofailover standby that alone has the last commits', async () => {
  const [primary, candidate, tagged] = await roles();
  await tag(tagged, 'nofailover', true);
  await tag(candidate, 'nosync', true);
  await syncLists(tagged);
  await stopWalsender(primary, candidate);
  await write(primary, 'only_on_nofailover', tagged);
  await forecastIs(tagged, candidate);
  await failsOverTo(primary, candidate, 'only_on_nofailover');
  expect(readFileSync(candidate.log, 'utf8')).toContain('[takeover.fast-forward]');
  await tag(candidate, 'nosync', undefined);
  await tag(tagged, 'nofailover', undefined);
  await roles();
  expect(readFileSync(tagged.log, 'utf8')).not.toContain('rewinding');
});

it('passes over a standby whose replay a query blocks, although it is first by name', async () => {
  const [primary, blocked, current] = await roles();
  await syncLists(blocked, current);
  await write(primary, 'report', blocked);
  const reader = await blocked.connect();
  reader.on('error', () => undefined);
  await guarantee('no recovery', () =>
    waitFor('the table', DEADLINE_MS, () => blocked.query('SELECT FROM report')),
  );
  await reader.query('BEGIN; SELECT FROM report');
  await primary.query('TRUNCATE report');
  await write(primary, 'after_truncate', blocked, current);
  await forecastIs(current, current);
  await failsOverTo(primary, current, 'after_truncate');
  await reader.end();
});

it('passes over a paused standby in a switchover, and in a takeover in which it is ahead', async () => {
  const [first, paused, second] = await roles();
  await syncLists(paused, second);
  await paused.query('SELECT pg_wal_replay_pause()');
  await expect
    .poll(async () => (await paused.rest('/patroni')).json)
    .toMatchObject({ xlog: { paused: true } });
  await first.switchOver(DEADLINE_MS);
  expect((await cluster.waitForPrimary({ not: first.name })).name).toBe(second.name);
  await paused.query('SELECT pg_wal_replay_resume()');

  await roles();
  await tag(first, 'nosync', true);
  await syncLists(paused);
  await paused.query('SELECT pg_wal_replay_pause()');
  await stopWalsender(second, first);
  await write(second, 'only_on_paused', paused);
  await failsOverTo(second, first, 'only_on_paused');
  expect(await paused.query('SELECT WHERE pg_is_wal_replay_paused()')).toHaveLength(1);
  await paused.query('SELECT pg_wal_replay_resume()');
  await tag(first, 'nosync', undefined);
});

it('loses nothing that a nofailover standby has in an asynchronous failover to a delayed one', async () => {
  const [primary, delayed, tagged] = await roles();
  const body = { synchronous_mode: false, ttl: 5, maximum_lag_on_failover: 1 };
  await primary.rest('/config', { method: 'PATCH', body, deadlineMs: DEADLINE_MS });
  delayed.configure({ postgresql: { recovery_conf: { recovery_min_apply_delay: '1h' } } });
  delayed.daemon?.signal('SIGHUP');
  await tag(tagged, 'nofailover', true);
  await waitFor('the delay', DEADLINE_MS, async () => {
    const [shown] = await delayed.query('SHOW recovery_min_apply_delay');
    return shown?.recovery_min_apply_delay === '1h';
  });
  await waitFor('the shorter lease', DEADLINE_MS, async () => {
    const { tenure } = (await primary.rest('/patroni')).json as {
      tenure: { lease: { time_left_ms: number } };
    };
    return tenure.lease.time_left_ms <= 5000;
  });
  await write(primary, 'not_replayed', delayed);
  await stopWalsender(primary, delayed);
  await write(primary, 'asynchronous', tagged);
  // Only the published LSN makes a candidate wait for this WAL, however slowly it arrives.
  const [written] = await tagged.query("SELECT pg_last_wal_receive_lsn() - '0/0' AS lsn");
  await waitFor('the LSN in /status', DEADLINE_MS, async () => {
    const { optime } = await key('status');
    return optime >= Number(written?.lsn);
  });
  await failsOverTo(primary, delayed, 'asynchronous');
  expect(readFileSync(delayed.log, 'utf8')).toContain('[campaign.fast-forward]');
});
