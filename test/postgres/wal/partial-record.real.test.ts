/** A crash in the middle of a record, as on a full disk, beside a standby that has everything before it. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import {
  caughtUp,
  granted,
  never,
  noProgress,
  PostgresLab,
  primary,
  standby,
  streaming,
  until,
} from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('the old primary follows the new one although its WAL ends with a partial record', async () => {
  const a = await primary(lab, 'a');
  const b = await standby(lab, 'b', a);
  await caughtUp(b, a);
  const segments = (): number =>
    readdirSync(join(a.dataDir, 'pg_wal')).filter((name) => /^[0-9A-F]{24}$/.test(name)).length;
  const before = segments();
  const client = await lab.sql(a);
  client
    .query("SELECT pg_logical_emit_message(true, 'x', repeat('x', 300000000))")
    .catch(() => undefined);
  await until('two more segments are begun', () => segments() > before + 1);
  a.postgres.killEverything();
  const look = async () => await a.postgres.observe({ searchWalEnd: false });
  await until('a is gone', async () => {
    const { postmaster, orphans } = await look();
    return postmaster.kind === 'none' && orphans === 0;
  });
  expect(await b.postgres.promote(2, 20_000, granted)).toBe(2);

  await a.postgres.markStandby();
  await a.postgres.start('standby', b.upstream, 20_000, noProgress, never);
  await streaming(a);
  await lab.ask(b, 'CREATE TABLE t AS SELECT 1 AS x');
  await caughtUp(a, b);
  expect(a.said.join('\n')).toContain('cleared unused WAL bytes');
});
