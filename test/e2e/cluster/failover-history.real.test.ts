/** Failover records, recent decisions and job progress. The tests share one cluster and run in order. */
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import type { FailoverRecord } from '../../../src/protocol/failover-record.ts';
import { CHECKOUT, Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';

const DEADLINE_MS = 90_000;
const TTL_MS = 10_000;
const KEY = '/service/records/tenure/failovers';
vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });

const lab = Lab.open();
let cluster: Cluster;
let first: Node;
let second: Node;

beforeAll(async () => {
  cluster = await Cluster.create(lab, {
    scope: 'records',
    nodes: 2,
    etcd: 1,
    haproxy: false,
    // The standby must stream although PostgreSQL inherits these.
    env: { PGPASSWORD: 'not the replication password', PGTARGETSESSIONATTRS: 'standby' },
    dcs: { ttl: TTL_MS / 1000, retry_timeout: 4 },
  });
  const postgresql = {
    basebackup: { 'max-rate': '3M', checkpoint: 'fast' },
    pg_hba: ['host all all samenet trust', 'host replication all samenet scram-sha-256'],
  };
  for (const node of cluster.nodes) node.configure({ postgresql });
  [first, second] = cluster.nodes as [Node, Node];
  await first.start();
  await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
});
afterAll(() => lab.close());

function shownBy<T>(
  node: Node,
  what: string,
  pick: (status: ClusterStatus) => T | false | undefined,
): Promise<T> {
  return waitFor(
    `${what} on ${node.name}`,
    DEADLINE_MS,
    async (seen) => {
      const { json, text } = await node.rest('/api/db/status');
      seen(text);
      return pick(json as ClusterStatus);
    },
    200,
  );
}

async function lsn(node: Node, call: string): Promise<number> {
  const [row] = await node.query(`SELECT ${call} - '0/0' AS lsn`);
  return Number(row?.lsn);
}

const durationOf = ({ phases }: FailoverRecord) => phases.reduce((sum, { ms }) => sum + ms, 0);

it('shows the progress of a throttled clone, and the decisions since', async () => {
  await second.start();
  const beyond = (least: number) =>
    shownBy(second, `a clone beyond ${least} %`, ({ members }) => {
      const job = members.find(({ name }) => name === second.name)?.job;
      return job?.kind === 'clone' && job.percent !== null && job.percent > least && job.percent;
    });
  expect(await beyond(await beyond(0))).toBeLessThanOrEqual(100);
  await cluster.healthy(DEADLINE_MS);
  const rules = await shownBy(second, 'a steady standby', ({ members }) => {
    const decisions = members.find(({ name }) => name === second.name)?.decisions;
    return decisions?.[0]?.rule === 'follow.steady' && decisions.map(({ rule }) => rule);
  });
  expect(rules).toContain('busy.wait');
});

it('records a switchover without loss', async () => {
  const begun = performance.now();
  const body = { leader: first.name, candidate: second.name };
  const answer = await first.rest('/switchover', { method: 'POST', body, deadlineMs: DEADLINE_MS });
  expect(answer.status, answer.text).toBe(200);
  const record = await shownBy(first, 'the switchover', ({ failovers }) =>
    failovers.find(({ kind }) => kind === 'switchover'),
  );
  await guarantee('lost commit', () =>
    expect(record).toMatchObject({
      timeline: 2,
      from: first.name,
      to: second.name,
      cause: expect.stringContaining('on request'),
      phases: [{ name: 'shutdown' }, { name: 'election' }, { name: 'promotion' }],
      bytesLost: 0,
      bytesLostExact: true,
    }),
  );
  expect(record.phases[0]?.ms).toBeGreaterThan(0);
  expect(durationOf(record)).toBeLessThan(performance.now() - begun);
  await cluster.healthy(DEADLINE_MS);
});

it("bounds a dead primary's loss, and makes it exact when the node returns", async () => {
  const write = async (table: string) => {
    await second.query(`CREATE TABLE ${table} AS SELECT generate_series(1, 1000)`);
    return await lsn(second, 'pg_current_wal_flush_lsn()');
  };
  const [sender] = await second.query(
    "SELECT pid FROM pg_stat_replication WHERE state = 'streaming'",
  );
  process.kill(sender?.pid, 'SIGSTOP');
  const published = await write('published');
  await waitFor('the LSN in etcd', DEADLINE_MS, async () => {
    const status = await cluster.etcd.get('/service/records/status');
    return JSON.parse(status?.value ?? '{}').optime >= published;
  });
  const received = await lsn(first, 'pg_last_wal_receive_lsn()');
  second.pause();
  const written = await write('unpublished');
  await second.killEverything();

  const bound = await guarantee('no recovery', () =>
    shownBy(first, 'the failover', ({ failovers }) =>
      failovers.find(({ kind }) => kind === 'failover'),
    ),
  );
  expect(bound).toMatchObject({
    timeline: 3,
    from: second.name,
    to: first.name,
    cause: expect.stringContaining('expired'),
    phases: [{ name: 'lease expiry' }, { name: 'election' }, { name: 'promotion' }],
    bytesLostExact: false,
  });
  expect(durationOf(bound)).toBeGreaterThan(TTL_MS / 2);
  expect(bound.bytesLost).toBeGreaterThanOrEqual(published - received);
  expect(bound.bytesLost).toBeLessThan(written - received);

  await second.start();
  const exact = await guarantee('no recovery', () =>
    shownBy(
      first,
      'the exact loss',
      ({ failovers: [last] }) => last?.bytesLostExact && last.loss?.state === 'commits' && last,
    ),
  );
  expect(exact.bytesLost).toBeGreaterThanOrEqual(written - received);
  // The background writer may have added a record before the kill.
  expect(exact.bytesLost).toBeLessThan(written - received + 1024);
  await cluster.healthy(DEADLINE_MS);
});

it('repairs an invalid key', async () => {
  const stored = async () => JSON.parse((await cluster.etcd.get(KEY))?.value ?? '');
  const before = await stored();
  expect(JSON.stringify(before)).toContain('lease expiry');
  await cluster.etcd.put(KEY, 'rubbish');
  await expect.poll(stored, { timeout: DEADLINE_MS }).toEqual(before);
});

it('shows the same on every daemon after all were restarted without etcd', async () => {
  const { failovers } = await shownBy(first, 'the status', (status) => status);
  await cluster.etcd.member(0).kill();
  await Promise.all(cluster.nodes.map((node) => node.killEverything()));
  await cluster.startDaemons();
  for (const node of cluster.nodes) {
    const status = await shownBy(
      node,
      'the records',
      (found) => found.failovers.length > 0 && found,
    );
    expect(status).toMatchObject({ failovers, totals: { failovers: 1, switchovers: 1 } });
  }
});

it('loses the key to tenurectl remove', async () => {
  await Promise.all(cluster.nodes.map((node) => node.killEverything()));
  await cluster.etcd.member(0).start();
  await cluster.etcd.ready();
  expect(await cluster.etcd.get(KEY)).toBeDefined();
  const input = `records\nYes I am aware\n${first.name}\n`;
  await execa(join(CHECKOUT, 'bin/tenurectl'), ['-c', first.configFile, 'remove', 'records'], {
    input,
  });
  expect(await cluster.etcd.get(KEY)).toBeUndefined();
});
