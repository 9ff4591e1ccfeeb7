/** `why`, `doctor` and the log name what is wrong, and nothing else. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { doctorOn, typeRemedies } from '../../health/doctor-on.ts';
import { untilFound } from '../../health/repairs.ts';
import { Cluster, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { DEADLINE_MS, expectOutput, SAMPLE_MODE, settled, switchOver } from './sample-mode.ts';

const CASE = { timeout: 240_000 };
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const parameters = { max_standby_streaming_delay: -1, wal_keep_size: '16MB' };
  cluster = await Cluster.start(lab, {
    scope: 'causes',
    haproxy: false,
    dcs: { ...SAMPLE_MODE, postgresql: { parameters } },
  });
  await (await settled(cluster)).primary.query('CREATE TABLE t (id int)');
}, 180_000);
afterAll(() => lab.close());

const logOf = (node: Node): string => readFileSync(node.log, 'utf8');

it('reports neither isolation nor a restored etcd in switchovers under load', CASE, async () => {
  for (let round = 0; round < 3; round++) {
    const { primary, first, second } = await settled(cluster);
    const starts = [primary, first, second].map((node) => ({ node, at: logOf(node).length }));
    const clients = await Promise.all([1, 2, 3, 4].map(() => primary.connect()));
    const load = Promise.allSettled(
      clients.map(async (client) => {
        for (;;) await client.query('INSERT INTO t SELECT generate_series(1, 20)');
      }),
    );
    await switchOver(primary, first);
    await load;
    await settled(cluster);
    const lines = starts.flatMap(({ node, at }) => logOf(node).slice(at).split('\n'));
    expect(lines.filter((line) => /failing the health|new-store/.test(line))).toEqual([]);
  }
});

it('names the queries that hold up commits with remote_apply', CASE, async () => {
  const { primary, first, second } = await settled(cluster);
  const readers = await Promise.all([first.connect(), second.connect()]);
  for (const reader of readers) await reader.query('BEGIN; SELECT FROM t LIMIT 1');
  const writer = await primary.connect({ statementMs: CASE.timeout });
  const commit = writer.query('SET synchronous_commit = remote_apply; TRUNCATE t');
  try {
    await expectOutput(
      primary,
      'why',
      /commits wait .* blocked by a query; .*max_standby_streaming_delay/,
    );
    await expectOutput(primary, 'doctor', /failover\.commits-wait.*pg_stat_activity/);
  } finally {
    for (const reader of readers) await reader.end();
    await commit.finally(() => writer.end());
  }
});

it('takes reads from a standby whose WAL is gone, and advises reinit', CASE, async () => {
  const { primary, second } = await settled(cluster);
  await second.killEverything();
  await waitFor('the slot to be free', DEADLINE_MS, async () => {
    const active = await primary.query('SELECT FROM pg_replication_slots WHERE active');
    return active.length === 1;
  });
  for (let segment = 0; segment < 4; segment++) {
    await primary.query('INSERT INTO t VALUES (1)');
    await primary.query('SELECT pg_switch_wal()');
    await primary.query('SELECT pg_replication_slot_advance($1, pg_current_wal_lsn())', [
      second.name,
    ]);
    await primary.query('CHECKPOINT');
  }
  await second.start();
  await expectOutput(primary, 'why -f json', /has removed the WAL.*tenurectl reinit/);
  await expect
    .poll(async () => (await second.rest('/replica')).status, { timeout: DEADLINE_MS })
    .toBe(503);
  await typeRemedies([await untilFound(() => doctorOn(primary), 'failover.wal-gone')]);
  await settled(cluster);
  await expectOutput(primary, 'doctor', /Passed: failover/);
});
