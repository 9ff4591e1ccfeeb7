/** Pooled connections to other servers, and the final check before a promotion (rules F4, S1). */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { parseLsn } from '../../../src/core/model/lsn.ts';
import { PostgresError } from '../../../src/postgres/postgres.ts';
import { guarantee } from '../../support/lab/failures.ts';
import { caughtUp, type Node, PostgresLab, primary, standby, until } from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

/** Process ids of connections for replication that stream nothing. */
async function asking(node: Node): Promise<unknown[]> {
  const rows = await lab.ask(
    node,
    `SELECT pid FROM pg_stat_activity a WHERE backend_type = 'walsender'
       AND NOT EXISTS (SELECT 1 FROM pg_stat_get_wal_senders() s WHERE s.pid = a.pid AND s.state = 'streaming')`,
  );
  return rows.map(({ pid }) => pid);
}

test('a connection stays open as long as requested, and is replaced when it has ended', async () => {
  const a = await primary(lab, 'a');
  const b = await standby(lab, 'b', a);

  await b.postgres.askUpstream(a.upstream, 3000);
  await until('no connection left of a plain question', async () => (await asking(a)).length === 0);

  const facts = await b.postgres.askUpstream(a.upstream, 3000, { keepMs: 60_000 });
  const kept = await asking(a);
  expect(kept).toHaveLength(1);
  await lab.ask(a, 'CREATE TABLE t AS SELECT 1 AS x');
  const later = await b.postgres.askUpstream(a.upstream, 3000, { keepMs: 60_000 });
  expect(later.lsn).toBeGreaterThan(facts.lsn);
  expect(await asking(a)).toEqual(kept);

  await lab.ask(a, `SELECT pg_terminate_backend(${kept[0]}, 5000)`);
  await b.postgres.askUpstream(a.upstream, 3000, { keepMs: 60_000 });
  expect(await asking(a)).not.toEqual(kept);
  await b.postgres.askUpstream(a.upstream, 3000, { keepMs: 100 });
  await until('it ends after its time', async () => (await asking(a)).length === 0);

  await caughtUp(b, a);
  await a.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  await expect(b.postgres.askUpstream(a.upstream, 3000, { keepMs: 1000 })).rejects.toThrow(
    PostgresError,
  );

  // The server is not promoted if permission is denied, although everything was prepared.
  const refusal = new Error('the lease is not proven any more');
  const refused = b.postgres.promote(2, 10_000, () => Promise.reject(refusal));
  await guarantee('two writers', async () => {
    await expect(refused).rejects.toBe(refusal);
    expect((await b.postgres.observe({ searchWalEnd: false })).sql).toMatchObject({
      known: true,
      value: { inRecovery: true },
    });
  });
});

test('a primary reports whether it has the WAL that a standby needs next', async () => {
  const a = await primary(lab, 'c');
  const b = await standby(lab, 'd', a);
  await lab.ask(a, 'ALTER SYSTEM SET wal_keep_size = 0');
  await lab.ask(a, 'SELECT pg_reload_conf()');
  const [start] = await lab.ask(a, 'SELECT pg_current_wal_lsn()::text AS lsn');
  const old = parseLsn(start?.lsn as string);
  const has = async (walAt: number): Promise<boolean | undefined> =>
    (await b.postgres.askUpstream(a.upstream, 5000, { walAt })).hasWal;
  expect(await has(old)).toBe(true);
  // Without a slot, a checkpoint removes the older WAL.
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  await until('the slot to be let go', async () => {
    const active = await lab.ask(a, 'SELECT 1 FROM pg_replication_slots WHERE active');
    return active.length === 0;
  });
  await lab.ask(a, 'SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots');
  for (let round = 0; round < 3; round += 1) {
    await lab.ask(a, `CREATE TABLE gone_${round} AS SELECT 1 AS x`);
    await lab.ask(a, 'SELECT pg_switch_wal()');
    await a.postgres.checkpoint(10_000);
  }
  expect(await has(old)).toBe(false);
  // A standby that has everything up to the end of a segment lacks nothing, though the next one has no file yet.
  await lab.ask(a, 'SELECT pg_switch_wal()');
  const [now] = await lab.ask(
    a,
    'SELECT lsn::text, pg_walfile_name(lsn + 1) AS file FROM pg_current_wal_lsn() AS lsn',
  );
  rmSync(join(a.dataDir, 'pg_wal', now?.file as string), { force: true });
  expect(await has(parseLsn(now?.lsn as string))).toBe(true);
});
