/** A voter's disconnection, where a reload alone leaves the walreceiver running (rule S13). */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Node, PostgresLab, primary, standby, until } from '../lab.ts';

const RECEIVERS = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'walreceiver'";
const lab = new PostgresLab();
let a: Node;
let b: Node;

beforeAll(async () => {
  a = await primary(lab, 'a');
  b = await standby(lab, 'b', a);
}, 120_000);
afterAll(async () => await lab.close());

test('returns only once the walreceiver is gone, also while replay is paused', async () => {
  const client = await lab.sql(b);
  const receivers = async (): Promise<{ pid: number }[]> => (await client.query(RECEIVERS)).rows;
  await until('a walreceiver', async () => (await receivers()).length > 0);
  await client.query('SELECT pg_wal_replay_pause()');
  await lab.ask(a, 'CREATE TABLE t (x int)');
  const frozen = await receivers();
  for (const { pid } of frozen) process.kill(pid, 'SIGSTOP');
  try {
    await expect(b.postgres.disconnect()).rejects.toThrow('could not disconnect');
  } finally {
    for (const { pid } of frozen) process.kill(pid, 'SIGCONT');
  }
  await b.postgres.disconnect();
  expect(await receivers()).toEqual([]);
});
