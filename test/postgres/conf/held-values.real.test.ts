/** A server starts although its settings were lowered below what its data directory holds. */
import { afterAll, expect, test } from 'vitest';
import { never, noProgress, PostgresLab, primary, settings } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('keeps each setting as high as the data need, and only while they do', async () => {
  const node = await primary(lab, 'a');
  const restartWith = async (parameters: Record<string, string>) => {
    await node.postgres.configure(settings({ parameters }));
    await node.postgres.stop('fast', { becomeStandby: false, timeoutMs: 60_000 });
    await node.postgres.start('primary', null, 60_000, noProgress, never);
    const [row] = await lab.ask(
      node,
      `SELECT concat_ws(' ', current_setting('wal_level'), current_setting('max_replication_slots'),
        current_setting('max_prepared_transactions')) AS found`,
    );
    return row?.found;
  };
  await restartWith({ wal_level: 'logical', max_prepared_transactions: '5' });
  for (const sql of [
    "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')",
    "SELECT pg_create_physical_replication_slot('s' || n) FROM generate_series(1, 4) n",
    "BEGIN; PREPARE TRANSACTION 'open'",
  ])
    await lab.ask(node, sql);
  const [{ version } = {}] = await lab.ask(
    node,
    "SELECT current_setting('server_version_num')::int AS version",
  );
  const needsLogical = Number(version) < 190_000;
  const lowered = { max_replication_slots: '4' };
  expect(await restartWith(lowered)).toBe(`${needsLogical ? 'logical' : 'replica'} 5 1`);
  expect(node.said.some((line) => /^warning: .*wal_level = logical/.test(line))).toBe(needsLogical);
  for (const sql of [
    "ROLLBACK PREPARED 'open'",
    'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots',
    "SELECT pg_replication_origin_create('o' || n), pg_replication_origin_advance('o' || n, '0/1') FROM generate_series(1, 5) n",
  ])
    await lab.ask(node, sql);
  expect(await restartWith(lowered)).toBe(`replica ${Number(version) < 180_000 ? 5 : 4} 0`);
}, 180_000);

test("the default size of the lock table is that of the server's version", async () => {
  const sql = "SELECT setting, boot_val FROM pg_settings WHERE name = 'max_locks_per_transaction'";
  const [row] = await lab.ask(await primary(lab, 'b'), sql);
  expect(row?.setting).toBe(String(row?.boot_val));
});
