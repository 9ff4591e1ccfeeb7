/** Compares a stopped server's WAL with the leader's, which timelines and LSNs alone cannot do (rule S6). */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import {
  caughtUp,
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
} from '../lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

/** The comparison as made by the stopped `node`. */
async function sameWal(node: Node, leader: Node): Promise<boolean | undefined> {
  const { walEnd } = await node.postgres.observe({ searchWalEnd: true });
  if (!walEnd.known) throw new Error(walEnd.why);
  const how = { walEnd: walEnd.value };
  return (await node.postgres.askUpstream(leader.upstream, 5000, how)).sameWal;
}

async function stop(node: Node, mode: 'fast' | 'immediate'): Promise<void> {
  await node.postgres.stop(mode, { becomeStandby: true, timeoutMs: 20_000 });
}

/** Starts the node as a second primary. */
async function startByHand(node: Node): Promise<void> {
  rmSync(join(node.dataDir, 'standby.signal'));
  await node.postgres.start('primary', null, 20_000, noProgress, never);
}

/**
 * pg_rewind queries its source for the recovery target after copying all files. This makes that query write some
 * WAL itself, because a separate client might be too late on a busy machine.
 */
async function writeAtEndOfRewind(source: Node): Promise<void> {
  await lab.ask(source, 'ALTER FUNCTION pg_current_wal_insert_lsn RENAME TO former_insert_lsn');
  await lab.ask(
    source,
    `CREATE FUNCTION pg_catalog.pg_current_wal_insert_lsn() RETURNS pg_lsn LANGUAGE sql
     AS $$ SELECT pg_logical_emit_message(false, 'meanwhile', repeat('x', 20000)) $$`,
  );
}

test('a copy is unused until it is started', async () => {
  const a = await primary(lab, 'source');
  const b = await lab.node('copy');
  await b.postgres.configure(settings());
  await b.postgres.clone(a.upstream, noProgress, never);
  const unused = async (): Promise<boolean> => {
    const { dataDirectory } = await b.postgres.observe({ searchWalEnd: false });
    return dataDirectory.kind === 'cluster' && dataDirectory.unused === true;
  };
  expect(await unused()).toBe(true);
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  expect(await unused()).toBe(false);
});

test("a standby has its leader's WAL until it is started as a primary", async () => {
  const a = await primary(lab, 'a');
  const b = await standby(lab, 'b', a);
  await lab.ask(a, 'CREATE TABLE t AS SELECT generate_series(1, 1000) AS x');
  await caughtUp(b, a);
  await stop(b, 'fast');
  expect(await sameWal(b, a)).toBe(true);
  await lab.ask(a, 'INSERT INTO t SELECT generate_series(1, 1000)');
  expect(await sameWal(b, a)).toBe(true);

  await startByHand(b);
  await lab.ask(b, 'INSERT INTO t VALUES (0)');
  await b.postgres.checkpoint(10_000);
  await stop(b, 'immediate');
  expect(await sameWal(b, a)).toBe(false);
});

test('WAL that ends with a segment switch is compared before its padding', async () => {
  const a = await primary(lab, 'switching');
  const b = await standby(lab, 'switched', a);
  const write = async (node: Node, text: string): Promise<void> => {
    await lab.ask(node, `SELECT pg_logical_emit_message(true, '${text}', repeat('x', 200000))`);
    await lab.ask(node, 'SELECT pg_switch_wal()');
  };
  await write(a, 'shared');
  await caughtUp(b, a);
  await stop(b, 'fast');
  expect(await sameWal(b, a)).toBe(true);

  await startByHand(b);
  await write(b, 'b');
  await stop(b, 'immediate');
  await write(a, 'a');
  expect(await sameWal(b, a)).toBe(false);
});

test('a server that wrote where its leader has written nothing yet has other WAL', async () => {
  const a = await primary(lab, 'c');
  const b = await standby(lab, 'd', a);
  await caughtUp(b, a);
  await stop(b, 'fast');
  await startByHand(b);
  await stop(b, 'fast');
  expect(await sameWal(b, a)).toBe(false);
});

test('WAL is compared up to the timeline switch point', async () => {
  const a = await primary(lab, 'e');
  const b = await standby(lab, 'f', a);
  await lab.ask(a, 'CREATE TABLE t AS SELECT generate_series(1, 1000) AS x');
  await caughtUp(b, a);
  await b.postgres.promote(2, 10_000, granted);
  await lab.ask(a, 'INSERT INTO t VALUES (0)');
  await stop(a, 'immediate');
  expect(await sameWal(a, b)).toBe(true);
});

test('a rewound server never counts as diverged, although it still lacks some WAL', async () => {
  const a = await primary(lab, 'g');
  const b = await standby(lab, 'h', a);
  await lab.ask(a, 'CREATE TABLE t AS SELECT generate_series(1, 1000) AS x');
  await caughtUp(b, a);
  await b.postgres.promote(2, 10_000, granted);
  await b.postgres.checkpoint(10_000);
  await lab.ask(a, 'INSERT INTO t VALUES (0)');
  await stop(a, 'fast');

  await writeAtEndOfRewind(b);
  await a.postgres.rewind(b.upstream, noProgress);
  // The commit puts that on disk, so that it outlasts the crash below.
  await lab.ask(b, 'INSERT INTO t VALUES (1)');
  expect(await sameWal(a, b)).not.toBe(false);

  // The same holds before its recovery is consistent.
  await b.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
  const early = a.postgres.start('standby', b.upstream, 2000, noProgress, never);
  await expect(early).rejects.toThrow();
  await stop(a, 'fast');
  await b.postgres.start('primary', null, 20_000, noProgress, never);
  expect(await sameWal(a, b)).not.toBe(false);

  await a.postgres.start('standby', b.upstream, 20_000, noProgress, never);
  await caughtUp(a, b);
  await stop(a, 'fast');
  expect(await sameWal(a, b)).toBe(true);
});
