/** Which sessions of a real server are ended to free its disk. */
import { statSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Relief } from '../../src/postgres/reserve/relief.ts';
import { type Node, PostgresLab, primary } from './lab.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
const SOON = { timeout: 60_000, interval: 200 };
const lab = new PostgresLab();
let node: Node;

beforeAll(async () => {
  node = await primary(lab, 'a');
  await lab.ask(
    node,
    "CREATE UNLOGGED TABLE big AS SELECT id, repeat('x', 500) AS filler FROM generate_series(1, 20000) id; ANALYZE big",
  );
});
afterAll(() => lab.close());

async function session(sql: string) {
  const client = await lab.sql(node);
  client.on('error', () => undefined);
  const pid: number = (await client.query('SELECT pg_backend_pid() AS pid')).rows[0].pid;
  return { client, pid, outcome: client.query(sql).catch(String) };
}

it.each([
  [
    'a parallel hash join',
    `SET work_mem = '64kB'; SET parallel_setup_cost = 0; SET min_parallel_table_scan_size = 0;
    SET enable_mergejoin = off; SET enable_nestloop = off;
    SELECT count(pg_sleep(600) || a.filler || b.filler) FROM big a JOIN big b USING (id)`,
  ],
  ['a cursor of an idle session', 'DECLARE kept CURSOR WITH HOLD FOR TABLE big'],
  ['a temporary table of an idle session', 'CREATE TEMP TABLE copy AS TABLE big'],
  ['an index build', 'BEGIN; CREATE INDEX ON big (id)'],
  ['a table rewrite', 'BEGIN; ALTER TABLE big ALTER id TYPE bigint'],
])('ends %s, and no other session', async (_what, sql) => {
  const relief = new Relief(node.postgres.parts);
  onTestFinished(() => relief.close());
  const other = await session('CREATE TEMP TABLE small AS SELECT 1');
  await other.outcome;
  await other.client.query('BEGIN; INSERT INTO small VALUES (2)');
  const { pid } = await session(sql);
  const shortage = { devices: [statSync(node.dataDir).dev], neededBytes: 2 ** 21, hasData: true };
  expect(await relief.endSpaceUsers({ ...shortage, devices: [], hasData: false })).toEqual([]);
  await expect.poll(() => relief.endSpaceUsers(shortage), SOON).toMatchObject([{ pid }]);
  await expect
    .poll(
      () => lab.ask(node, `SELECT FROM pg_stat_activity WHERE ${pid} IN (pid, leader_pid)`),
      SOON,
    )
    .toEqual([]);
  await other.client.query('COMMIT');
});
