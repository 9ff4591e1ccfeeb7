/** Standby queries that could block replay for ever must not prevent a promotion. */
import { afterAll, expect, test } from 'vitest';
import { pause } from '../../support/lab/wait.ts';
import { caughtUp, granted, PostgresLab, primary, settings, standby, until } from '../lab.ts';

/** A client's delay after its session has ended. */
const RECONNECT_MS = 250;
const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('a promotion ends the queries that its replay waits for', async () => {
  const a = await primary(lab, 'a');
  const b = await standby(lab, 'b', a);
  await b.postgres.configure(settings({ parameters: { max_standby_streaming_delay: '-1' } }));
  await lab.ask(a, 'CREATE TABLE t AS SELECT generate_series(1, 100) AS x');
  await caughtUp(b, a);

  const idle = await lab.sql(b);
  await idle.query('SELECT count(*) FROM t');
  const report = await lab.sql(b);
  await report.query('BEGIN ISOLATION LEVEL REPEATABLE READ');
  await report.query('SELECT count(*) FROM t');
  await lab.ask(a, 'DELETE FROM t');
  await lab.ask(a, 'VACUUM t');
  await until('replay waits for the report', async () => {
    const [startup] = await lab.ask(
      b,
      `SELECT wait_event FROM pg_stat_activity WHERE backend_type = 'startup'`,
    );
    return String(startup?.wait_event).startsWith('RecoveryConflict');
  });

  expect(await b.postgres.promote(2, 20_000, granted)).toBe(2);
  expect(b.said).toContainEqual(expect.stringContaining('blocking WAL replay'));
  await expect(report.query('SELECT 1')).rejects.toThrow();
  await idle.query('SELECT 1');
});

test('a promotion ends a cursor whose buffer pin its replay waits for', async () => {
  const c = await primary(lab, 'c');
  const d = await standby(lab, 'd', c);
  await d.postgres.configure(settings({ parameters: { max_standby_streaming_delay: '-1' } }));
  await lab.ask(
    c,
    'CREATE TABLE t WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 10) AS x',
  );
  // No snapshot sees an aborted row, so only the pin conflicts with its removal.
  await lab.ask(c, 'BEGIN; INSERT INTO t VALUES (0); ROLLBACK');
  await lab.ask(c, 'CREATE TABLE flushed ()');
  await caughtUp(d, c);
  const report = await lab.sql(d);
  await report.query('BEGIN; DECLARE held CURSOR FOR TABLE t; FETCH held');
  await lab.ask(c, 'VACUUM t');
  await lab.ask(c, 'DROP TABLE flushed');
  const waiting =
    "SELECT FROM pg_stat_activity WHERE backend_type = 'startup' AND wait_event_type ~ '^Buffer'";
  await until('replay waits for the pin', async () => (await lab.ask(d, waiting)).length > 0);

  expect(await d.postgres.promote(2, 20_000, granted)).toBe(2);
  await expect(report.query('SELECT 1')).rejects.toThrow();
});

test('a client that reconnects does not block each further conflict', async () => {
  const conflicts = 12;
  const e = await primary(lab, 'e');
  const f = await standby(lab, 'f', e);
  await f.postgres.configure(settings({ parameters: { max_standby_streaming_delay: '-1' } }));
  await lab.ask(e, 'CREATE TABLE t WITH (autovacuum_enabled = off) AS SELECT 0 AS x');
  await caughtUp(f, e);
  /** The versions of the row at which a snapshot of the client held replay. */
  const seen = new Set();
  let isPromoted = false;
  const reading = (async () => {
    while (!isPromoted) {
      try {
        // A login is a transaction too, so the promotion may end it.
        const report = await lab.sql(f);
        report.on('error', () => undefined);
        await report.query('BEGIN ISOLATION LEVEL REPEATABLE READ');
        seen.add((await report.query('TABLE t')).rows[0].x);
        while (!isPromoted) await report.query('SELECT pg_sleep(0.05)');
      } catch {
        await pause(RECONNECT_MS);
      }
    }
  })();
  await until('the first snapshot', async () => seen.size > 0);
  for (let version = 1; version <= conflicts; version++) {
    await lab.ask(e, `UPDATE t SET x = ${version}`);
    await lab.ask(e, 'VACUUM (TRUNCATE off) t');
  }
  await lab.ask(e, 'CREATE TABLE flushed ()');
  const [{ lsn } = {}] = await lab.ask(e, 'SELECT pg_current_wal_flush_lsn() AS lsn');
  const received = `SELECT WHERE pg_last_wal_receive_lsn() >= '${lsn}'`;
  await until('all WAL', async () => (await lab.ask(f, received)).length > 0);

  expect(await f.postgres.promote(2, 20_000, granted)).toBe(2);
  isPromoted = true;
  await reading;
  expect(seen.size).toBeLessThan(conflicts / 2);
});
