/** The life of two servers: bootstrap, clone, stream, promote, rewind, follow. */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { NotBegun } from '../../src/postgres/postgres.ts';
import { openFiles } from '../support/descriptors.ts';
import {
  caughtUp,
  granted,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  streaming,
  until,
} from './lab.ts';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

test('bootstrap, clone, stream, promote, rewind, follow', async () => {
  const a = await primary(lab, 'a');
  const first = await a.postgres.observe({ searchWalEnd: false });
  expect(first).toMatchObject({
    dataDirectory: { kind: 'cluster' },
    standbySignal: false,
    postmaster: { kind: 'alive', adopted: false },
    orphans: 0,
    ready: 'accepting',
    interrupted: null,
    sql: { known: true, value: { inRecovery: false, timeline: 1 } },
    control: {
      known: true,
      value: { state: 'in production', dataChecksums: true, walLogHints: true },
    },
  });
  expect(first.incarnation).not.toBeNull();
  const b = await standby(lab, 'b', a);
  await lab.ask(a, 'CREATE TABLE t AS SELECT 1 AS x');
  await caughtUp(b, a);
  const second = await b.postgres.observe({ searchWalEnd: false });
  expect(second).toMatchObject({
    standbySignal: true,
    sql: {
      known: true,
      value: { inRecovery: true, timeline: 1, walReceiver: { slotName: 'b', timeline: 1 } },
    },
  });

  // In a switchover, onShutDown reports the LSN that the candidate must reach.
  await a.postgres.checkpoint(5000);
  const ends: { timeline: number; lsn: number }[] = [];
  await a.postgres.stop('fast', {
    becomeStandby: true,
    timeoutMs: 20_000,
    onShutDown: (end) => ends.push(end),
  });
  expect(ends).toHaveLength(1);
  expect(existsSync(join(a.dataDir, 'standby.signal'))).toBe(true);
  const after = await b.postgres.observe({ searchWalEnd: false });
  expect(after.sql).toMatchObject({ known: true, value: { receiveLsn: ends[0]?.lsn } });

  expect(await b.postgres.promote(2, 10_000, granted)).toBe(2);
  const promoted = await b.postgres.observe({ searchWalEnd: false });
  expect(promoted.sql).toMatchObject({ known: true, value: { inRecovery: false, timeline: 2 } });
  expect((await b.postgres.history(2)).entries).toEqual([
    { timeline: 1, switchLsn: ends[0]?.lsn, reason: expect.any(String) as string },
  ]);

  // The old primary has nothing that the new one lacks: it follows as it is.
  await a.postgres.start('standby', b.upstream, 20_000, noProgress, never);
  await streaming(a);
  await lab.ask(b, 'INSERT INTO t VALUES (2)');
  await caughtUp(a, b);

  // Diverged: both were primaries from the same point.
  await b.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
  expect(await a.postgres.promote(3, 10_000, granted)).toBe(3);
  await lab.ask(a, 'INSERT INTO t VALUES (3)');
  await a.postgres.checkpoint(5000);
  await b.postgres.start('primary', null, 20_000, noProgress, never);
  await lab.ask(b, 'INSERT INTO t SELECT generate_series(100, 300)');
  await b.postgres.stop('immediate', { becomeStandby: true, timeoutMs: 20_000 });
  await b.postgres.rewind(a.upstream, noProgress);
  expect((await b.postgres.observe({ searchWalEnd: false })).interrupted).toBeNull();
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(b);
  await caughtUp(b, a);
  expect(await lab.ask(b, 'SELECT x FROM t ORDER BY x')).toEqual([{ x: 1 }, { x: 2 }, { x: 3 }]);

  // A third member follows the new primary by a reload alone.
  const c = await standby(lab, 'c', a);
  const { upstream } = c;
  expect(await b.postgres.follow(upstream)).toBe(true);
  // The old walreceiver exits when it gets the new settings.
  await until('b streams from c', async () => {
    const { sql } = await b.postgres.observe({ searchWalEnd: false });
    return sql.known && sql.value.walReceiver?.port === upstream.port;
  });
  await streaming(b);
  expect(await b.postgres.follow(upstream)).toBe(false);
});

test('a standby streams from its new upstream while the check of its slot is still under way', async () => {
  const a = await primary(lab, 'first');
  const [b, c] = [await standby(lab, 'next', a), await standby(lab, 'other', a)];
  await lab.ask(b, "SELECT pg_create_physical_replication_slot('other', true)");
  const streamsFromB = async () =>
    (await lab.ask(b, "SELECT FROM pg_stat_replication WHERE state = 'streaming'")).length === 1;
  vi.spyOn(c.postgres.parts.upstreams, 'createSlot').mockImplementation(() =>
    until('c streams from b', streamsFromB),
  );
  expect(await c.postgres.follow(b.upstream)).toBe(true);
  expect(await streamsFromB()).toBe(true);
});

test('after a failover, the first checkpoint leaves pg_rewind no recycled segments to copy', async () => {
  const old = await primary(lab, 'busy');
  const heir = await standby(lab, 'heir', old);
  for (let round = 0; round < 16; round += 1) {
    await lab.ask(old, `CREATE TABLE load_${round} ()`);
    await lab.ask(old, 'SELECT pg_switch_wal()');
  }
  await lab.ask(old, 'CREATE TABLE last ()');
  await caughtUp(heir, old);
  const ask = async (sql: string) => Object.values((await lab.ask(heir, sql))[0] ?? {})[0];
  await heir.postgres.promote(2, 10_000, granted, undefined, { expectsRewind: true });
  await heir.postgres.checkpoint(5000);
  const later = `SELECT count(*)::int FROM pg_ls_waldir()
    WHERE length(name) = 24 AND name > pg_walfile_name(pg_current_wal_lsn())`;
  expect(await ask(later)).toBeLessThan(3);

  await heir.postgres.observe({ searchWalEnd: false });
  expect(heir.postgres.needsReload).toBe(true);
  await heir.postgres.configure(settings());
  await until('recycling', async () => (await ask('SHOW wal_recycle')) === 'on');
});

test('a promotion does not wait until the kernel has freed the recycled segments', async () => {
  const old = await primary(lab, 'ahead');
  const heir = await standby(lab, 'recycler', old);
  await caughtUp(heir, old);
  const recycled = join(heir.dataDir, 'pg_wal', '0000000100000000000000F0');
  writeFileSync(recycled, '');
  const isOpen = () => openFiles(process.pid).some((path) => path.startsWith(recycled));
  await heir.postgres.promote(2, 10_000, () => until('the open segment', isOpen, 5000));
  expect(existsSync(recycled)).toBe(false);
  await until('the closed segment', () => !isOpen());
});

test('D49: a rewind fetches missing WAL from the archive', async () => {
  const archive = join(lab.folder, 'archive');
  mkdirSync(archive);
  const old = await primary(lab, 'd');
  const heir = await standby(lab, 'e', old);
  await caughtUp(heir, old);
  expect(await heir.postgres.promote(2, 10_000, granted)).toBe(2);
  await heir.postgres.checkpoint(5000);
  // The old primary goes on for some segments, as one that was cut off would.
  for (let round = 0; round < 3; round += 1) {
    await lab.ask(old, `CREATE TABLE lost_${round} AS SELECT generate_series(1, 1000)`);
    await lab.ask(old, 'SELECT pg_switch_wal()');
  }
  await old.postgres.checkpoint(5000);
  await old.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  const wal = join(old.dataDir, 'pg_wal');
  const segments = readdirSync(wal).filter((name) => /^[0-9A-F]{24}$/.test(name));
  const { control } = await old.postgres.observe({ searchWalEnd: false });
  const redo = control.known ? control.value.redoLsn : 0;
  const last = `00000001${'0'.repeat(8)}${Math.floor(redo / 2 ** 24)
    .toString(16)
    .toUpperCase()
    .padStart(8, '0')}`;
  for (const segment of segments.filter((name) => name < last)) {
    renameSync(join(wal, segment), join(archive, segment));
  }
  // Without an archive nothing can be done, and nothing is touched.
  const without = old.postgres.rewind(heir.upstream, noProgress);
  await expect(without).rejects.toThrow(/could not (?:open|find).*(?:WAL|pg_wal|file)/);
  await expect(without).rejects.not.toBeInstanceOf(NotBegun);
  expect((await old.postgres.observe({ searchWalEnd: false })).interrupted).toBeNull();
  await old.postgres.configure(
    settings({ recoveryConf: { restore_command: `cp '${archive}/%f' '%p'` } }),
  );
  await old.postgres.rewind(heir.upstream, noProgress);
  await old.postgres.start('standby', heir.upstream, 20_000, noProgress, never);
  await streaming(old);
  await caughtUp(old, heir);
  expect(await lab.ask(old, "SELECT FROM pg_class WHERE relname LIKE 'lost%'")).toEqual([]);
});

test('a standby that starts again leaves no error in the log of its primary', async () => {
  const a = await lab.node('logged');
  await a.postgres.configure(settings({ parameters: { logging_collector: 'on' } }));
  await a.postgres.bootstrap(noProgress, never);
  const b = await standby(lab, 'again', a);
  await b.postgres.stop('fast', { becomeStandby: true, timeoutMs: 20_000 });
  await b.postgres.start('standby', a.upstream, 20_000, noProgress, never);
  await streaming(b);
  const folder = join(a.dataDir, 'log');
  const log = readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8'));
  expect(log.join('')).toContain('ready to accept connections');
  // Before PostgreSQL 15, a replication connection cannot ask whether a slot exists.
  const [{ server_version_num: version } = {}] = await lab.ask(a, 'SHOW server_version_num');
  expect(log.join('').match(/ERROR.*/g) ?? []).toEqual(
    Number(version) < 150_000 ? ['ERROR:  replication slot "again" already exists'] : [],
  );
});

test('a restarted standby reports the WAL it holds, even before replaying it (S5)', async () => {
  const a = await primary(lab, 'confirmed');
  const b = await standby(lab, 'replaying', a);
  await lab.ask(a, 'CREATE TABLE t AS SELECT 1 AS x');
  let end = 0;
  await a.postgres.stop('fast', {
    becomeStandby: true,
    timeoutMs: 20_000,
    onShutDown: ({ lsn }) => {
      end = lsn;
    },
  });
  const positions = async (): Promise<readonly (number | null)[]> => {
    const { sql } = await b.postgres.observe({ searchWalEnd: false });
    return sql.known ? [sql.value.receiveLsn, sql.value.replayLsn] : [];
  };
  await until('all to be replayed', async () => (await positions())[1] === end);
  await b.postgres.stop('immediate', { becomeStandby: true, timeoutMs: 20_000 });
  // As slow as with minutes of WAL.
  await b.postgres.configure(settings({ recoveryConf: { recovery_min_apply_delay: '1h' } }));
  await b.postgres.start('standby', null, 20_000, noProgress, never);
  const [received, replayed] = await positions();
  expect(received).toBe(end);
  expect(replayed).toBeLessThan(end);
});

test('D68: a checkpoint that was made before does not count for the next one', async () => {
  const node = await primary(lab, 'checkpoints');
  await node.postgres.checkpoint(20_000);
  const [row] = await lab.ask(
    node,
    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'",
  );
  const checkpointer = Number(row?.pid);
  process.kill(checkpointer, 'SIGSTOP');
  try {
    await expect(node.postgres.checkpoint(500)).rejects.toThrow('checkpoint');
  } finally {
    process.kill(checkpointer, 'SIGCONT');
  }
  await node.postgres.checkpoint(20_000);
});
