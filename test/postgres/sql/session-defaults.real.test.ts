/** Defaults that a DBA sets for all sessions or for a database must not affect the daemon's sessions. */
import { Client } from 'pg';
import { afterAll, expect, test } from 'vitest';
import { clientConfig } from '../../../src/postgres/sql/connect.ts';
import { caughtUp, granted, never, noProgress, PostgresLab, primary, standby } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('no query is compiled', async () => {
  const node = await primary(lab, 'jit');
  await lab.ask(node, 'ALTER DATABASE postgres SET jit = on');
  const config = clientConfig(node.upstream, node.options.superuser, 'postgres');
  const client = new Client({ ...config, ssl: false });
  await client.connect();
  const { rows } = await client.query('SHOW jit').finally(() => client.end());
  expect(rows).toEqual([{ jit: 'off' }]);
});

test('queries to a standby and rewinds work whatever the transaction defaults are', async () => {
  const a = await primary(lab, 'a');
  const b = await standby(lab, 'b', a);
  await lab.ask(a, "ALTER DATABASE postgres SET default_transaction_isolation = 'serializable'");
  await caughtUp(b, a);
  const { sql } = await lab.restarted(b).postgres.observe({ searchWalEnd: false });
  expect(sql).toMatchObject({ known: true, value: { inRecovery: true } });
  expect(await b.postgres.setSynchronousNames(null, 10_000)).toMatchObject({ names: '' });

  await a.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
  await b.postgres.promote(2, 10_000, granted);
  await b.postgres.checkpoint(10_000);
  await a.postgres.start('primary', null, 20_000, noProgress, never);
  await lab.ask(a, 'CREATE TABLE here AS SELECT generate_series(1, 300)');
  await a.postgres.stop('immediate', { becomeStandby: true, timeoutMs: 20_000 });
  // As before a migration.
  await lab.ask(b, 'ALTER DATABASE postgres SET default_transaction_read_only = on');
  await a.postgres.rewind(b.upstream, noProgress);
  expect((await a.postgres.observe({ searchWalEnd: false })).interrupted).toBeNull();
});
