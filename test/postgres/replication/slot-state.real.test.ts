/** The state files of logical slots, in the format of this version of PostgreSQL. */
import { afterAll, expect, test } from 'vitest';
import { never, noProgress, PostgresLab, primary, settings } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('a stopped server has the definitions that it showed while it ran', async () => {
  const node = await primary(lab, 'a');
  const stop = () => node.postgres.stop('fast', { becomeStandby: false, timeoutMs: 60_000 });
  await node.postgres.configure(settings({ parameters: { wal_level: 'logical' } }));
  await stop();
  await node.postgres.start('primary', null, 60_000, noProgress, never);
  const [{ version, oid } = {}] = await lab.ask(
    node,
    `SELECT current_setting('server_version_num')::int AS version, oid FROM pg_database
      WHERE datname = current_database()`,
  );
  const hasTwoPhase = Number(version) >= 140_000;
  for (const sql of [
    "SELECT pg_create_physical_replication_slot('physical')",
    "SELECT pg_create_logical_replication_slot('plain', 'test_decoding')",
    `SELECT pg_create_logical_replication_slot('prepared', 'pgoutput'${hasTwoPhase ? ', false, true' : ''})`,
  ])
    await lab.ask(node, sql);
  const expected = new Map([
    ['plain', `${oid} test_decoding`],
    ['prepared', `${oid} pgoutput${hasTwoPhase ? ' two_phase' : ''}`],
  ]);
  const { sql } = await node.postgres.observe({ searchWalEnd: false });
  const shown = sql.known ? sql.value.slots.filter(({ type }) => type === 'logical') : [];
  expect(new Map(shown.map(({ name, definition }) => [name, definition]))).toEqual(expected);
  await stop();
  expect(await node.postgres.logicalSlotsOnDisk()).toEqual(expected);
});
