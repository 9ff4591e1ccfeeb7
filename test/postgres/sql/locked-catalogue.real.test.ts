/** A lock on a shared catalog, as from VACUUM FULL, must not keep members from reporting their state. */
import { afterAll, expect, test } from 'vitest';
import { type Node, PostgresLab, primary, standby, until } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test.each(['pg_authid', 'pg_database'])(
  'primary and standby are known while %s is locked',
  async (table) => {
    const a = await primary(lab, `a-${table}`);
    const b = await standby(lab, `b-${table}`, a);
    const look = async ({ postgres }: Node) =>
      (await postgres.observe({ searchWalEnd: false })).sql;
    expect([(await look(a)).known, (await look(b)).known]).toEqual([true, true]);

    // No new login succeeds while pg_authid is locked.
    const [client, watcher] = [await lab.sql(a), await lab.sql(b)];
    await watcher.query('SELECT FROM pg_locks');
    await client.query(`BEGIN; LOCK TABLE ${table} IN ACCESS EXCLUSIVE MODE`);
    await until('the standby has the lock too', async () => {
      const { rowCount } = await watcher.query(
        "SELECT FROM pg_locks WHERE database = 0 AND mode = 'AccessExclusiveLock' AND granted",
      );
      return rowCount === 1;
    });
    expect(await look(a)).toMatchObject({ known: true, value: { inRecovery: false } });
    expect(await look(b)).toMatchObject({ known: true, value: { inRecovery: true } });
  },
);
