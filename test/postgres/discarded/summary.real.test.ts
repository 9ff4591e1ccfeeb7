/** The summary of kept WAL by table. pg_waldump's output differs between the major versions, so the ledger runs this on each. */
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { discardedText } from '../../../src/base/discarded-text.ts';
import { parseLsn } from '../../../src/core/model/lsn.ts';
import { DiscardedWal } from '../../../src/postgres/discarded/keeper.ts';
import { folderOf, writeRecord } from '../../../src/postgres/discarded/record.ts';
import { segmentName } from '../../../src/postgres/wal/wal-math.ts';
import { cachedInitdb, type Node, never, noProgress, PostgresLab, settings } from '../lab.ts';

vi.setConfig({ testTimeout: 120_000, hookTimeout: 120_000 });
const SEGMENT = 16 * 1024 ** 2;
const lab = new PostgresLab();
let node: Node;

async function run(...statements: string[]): Promise<void> {
  const client = await lab.sql(node);
  for (const statement of statements) await client.query(statement);
}

const value = async (sql: string): Promise<string> =>
  String((await lab.ask(node, `SELECT ${sql} AS value`))[0]?.value);
const lsn = async (): Promise<number> => parseLsn(await value('pg_current_wal_insert_lsn()'));

/** Keeps the WAL of `work` as a rewind would, and returns what a restarted daemon then says of its tables. */
async function summaryOf(work: () => Promise<void>): Promise<string[]> {
  const forkLsn = await lsn();
  await work();
  const endLsn = await lsn();
  await run('SELECT pg_switch_wal()');
  const { parts } = node.postgres;
  const id = `1-${forkLsn.toString(16).toUpperCase()}`;
  const folder = folderOf(parts.places.stateDir, id);
  mkdirSync(folder, { recursive: true });
  const segments: string[] = [];
  for (let at = forkLsn - (forkLsn % SEGMENT); at < endLsn; at += SEGMENT)
    segments.push(segmentName(1, at, SEGMENT));
  for (const name of segments) copyFileSync(join(parts.places.wal, name), join(folder, name));
  const at = new Date().toISOString();
  await writeRecord(parts.places.stateDir, {
    ...{ id, at, keptUntil: at, firstCommitAt: at, lastCommitAt: at, source: 'db2' },
    ...{ commits: 1, keptCommits: 1, complete: true, problem: null },
    wal: {
      systemIdentifier: await value('(pg_control_system()).system_identifier'),
      version: Number(await value("current_setting('server_version_num')::int / 10000")),
      ...{ segmentSize: SEGMENT, timeline: 1, history: [], forkLsn, endLsn, segments },
    },
  });
  const [first, restarted] = [new DiscardedWal(parts), new DiscardedWal(parts)];
  await first.tidy();
  await first.summarize(never);
  await restarted.tidy();
  expect(node.said.filter((line) => line.includes('cannot'))).toEqual([]);
  return restarted.list().flatMap((one) => (one.id === id ? discardedText('db1', one).tables : []));
}

beforeAll(async () => {
  node = await lab.node('db1', { binNames: { initdb: cachedInitdb(lab) } });
  const parameters = { max_prepared_transactions: '2', autovacuum: 'off', wal_keep_size: '2GB' };
  await node.postgres.configure(settings({ parameters }));
  await node.postgres.bootstrap(noProgress, never);
  await run(
    'CREATE TABLE orders (id int PRIMARY KEY, note text); CREATE TABLE "Log Book" (line int)',
    'INSERT INTO orders SELECT generate_series(1, 10)',
  );
});
afterAll(() => lab.close());

it('counts the rows of committed transactions and subtransactions, and no others', async () => {
  await run('CHECKPOINT');
  const tables = await summaryOf(async () => {
    await run('BEGIN', 'DELETE FROM orders WHERE id = 10');
    await run(
      'INSERT INTO orders SELECT generate_series(11, 13)',
      // This value goes into the TOAST table.
      "UPDATE orders SET note = (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 999) n) WHERE id = 1",
      'UPDATE orders SET id = -id WHERE id = 2',
      "INSERT INTO orders VALUES (3, 'a'), (14, 'b') ON CONFLICT (id) DO UPDATE SET note = 'c'",
      `COPY "Log Book" FROM PROGRAM 'seq 1000'`,
      'BEGIN; DELETE FROM "Log Book"; ROLLBACK',
      'BEGIN; SAVEPOINT a; DELETE FROM orders WHERE id = 4; SAVEPOINT b; DELETE FROM orders WHERE id = 5; ROLLBACK TO b; COMMIT',
      "BEGIN; SAVEPOINT a; DELETE FROM orders WHERE id = 6; PREPARE TRANSACTION 'done'",
      "COMMIT PREPARED 'done'",
      "BEGIN; DELETE FROM orders WHERE id = 7; PREPARE TRANSACTION 'open'",
      'ANALYZE orders',
    );
  });
  expect(tables).toEqual([
    'Table public."Log Book" in database postgres had 1000 inserts, 0 updates and 0 deletes.',
    'Table public.orders in database postgres had 4 inserts, 3 updates and 2 deletes.',
  ]);
});

it('names no table that was created after the fork, because the new timeline may reuse its number', async () => {
  await run('CHECKPOINT');
  expect(await summaryOf(() => run('CREATE TABLE later AS SELECT 1'))).toEqual([
    expect.stringMatching(
      /^An unnamed table \(file 1663\/\d+\/\d+\) in database postgres had 1 insert,/,
    ),
  ]);
});

it('gives lower bounds for a transaction that began before the kept WAL', async () => {
  const client = await lab.sql(node);
  await client.query('BEGIN; INSERT INTO "Log Book" VALUES (1)');
  await run('SELECT pg_switch_wal()', 'CHECKPOINT');
  const tables = await summaryOf(async () => {
    await client.query('INSERT INTO "Log Book" VALUES (2); COMMIT');
  });
  expect(tables).toEqual([expect.stringContaining('had at least 1 insert,')]);
});
