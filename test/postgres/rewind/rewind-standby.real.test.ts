/** Rewinds of standbys that pg_rewind alone would handle incorrectly. */

import { existsSync, readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { NotBegun } from '../../../src/postgres/postgres.ts';
import { controlPath, parseControlBytes } from '../../../src/postgres/wal/controlbytes.ts';
import { segmentName } from '../../../src/postgres/wal/wal-math.ts';
import {
  caughtUp,
  freePort,
  granted,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  streaming,
  until,
} from '../lab.ts';

type StopMode = 'fast' | 'immediate';

const NO_CHECKPOINT = { timeline: 1, minRecoveryEndTimeline: 2 };
/** Writing out a page has the same effect. pg_rewind uses that point to decide whether a rewind is needed. */
const MOVES_MIN_RECOVERY_POINT = 'DROP TABLE filler';

const lab = new PostgresLab();
afterAll(async () => await lab.close());

const controlOf = async (node: Node) =>
  (await node.postgres.observe({ searchWalEnd: false })).control;

const interrupted = async (node: Node) =>
  (await node.postgres.observe({ searchWalEnd: false })).interrupted;

async function stop(node: Node, mode: StopMode): Promise<void> {
  await node.postgres.stop(mode, { becomeStandby: true, timeoutMs: 20_000 });
}

async function follow(node: Node, leader: Node): Promise<void> {
  await node.postgres.start('standby', leader.upstream, 20_000, noProgress, never);
  await streaming(node);
  await caughtUp(node, leader);
}

/** A checkpointer that is stopped with a lock would hold up the promotion. */
async function withoutCheckpoints(node: Node, work: () => Promise<void>): Promise<void> {
  let pid = Number.NaN;
  await until('the checkpointer rests', async () => {
    const query = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'CheckpointerMain'";
    pid = Number((await lab.ask(node, query))[0]?.pid);
    return pid > 0;
  });
  process.kill(pid, 'SIGSTOP');
  try {
    await work();
  } finally {
    process.kill(pid, 'SIGCONT');
  }
}

/** `ahead` has followed `brief` to timeline 2, further than `last` has, if at all. Only `brief` runs. */
async function failOver(prefix: string, lastFollows: boolean, mode: StopMode = 'fast') {
  const first = await primary(lab, `${prefix}1`);
  const brief = await standby(lab, `${prefix}2`, first);
  const ahead = await standby(lab, `${prefix}3`, first);
  const last = await standby(lab, `${prefix}4`, first);
  await lab.ask(first, "CREATE TABLE t AS SELECT 'before' AS x");
  await caughtUp(last, first);
  await stop(last, 'fast');
  await lab.ask(first, 'CREATE TABLE filler (x int)');
  await caughtUp(brief, first);
  await caughtUp(ahead, first);
  await stop(first, 'fast');

  await withoutCheckpoints(brief, async () => {
    await brief.postgres.promote(2, 10_000, granted);
    if (lastFollows) {
      await follow(last, brief);
      await stop(last, 'fast');
    }
    await ahead.postgres.follow(brief.upstream);
    await lab.ask(brief, "INSERT INTO t VALUES ('lost')");
    await lab.ask(brief, MOVES_MIN_RECOVERY_POINT);
    await caughtUp(ahead, brief);
    await stop(ahead, mode);
  });
  expect(await controlOf(ahead)).toMatchObject({ value: NO_CHECKPOINT });
  return { first, brief, ahead, last };
}

async function rejoins(ahead: Node, last: Node): Promise<void> {
  await last.postgres.promote(3, 10_000, granted);
  await lab.ask(last, "INSERT INTO t VALUES ('after')");
  await last.postgres.checkpoint(5000);
  await ahead.postgres.rewind(last.upstream, noProgress);
  await follow(ahead, last);
  const rows = await lab.ask(ahead, 'SELECT x FROM t ORDER BY x');
  expect(rows).toEqual([{ x: 'after' }, { x: 'before' }]);
}

test.each([
  ['has followed it too, less far', 'a', true],
  ['left the former timeline sooner', 'b', false],
] as const)('to a leader that %s', async (_what, prefix, lastFollows) => {
  const { brief, ahead, last } = await failOver(prefix, lastFollows);
  await stop(brief, 'immediate');
  await last.postgres.start('standby', null, 20_000, noProgress, never);
  await rejoins(ahead, last);
});

test('to a leader that left the former timeline beyond the end of its WAL', async () => {
  const { first, brief, ahead, last } = await failOver('c', false);
  await stop(brief, 'immediate');
  await first.postgres.start('primary', null, 20_000, noProgress, never);
  await lab.ask(first, 'INSERT INTO filler SELECT generate_series(1, 5000)');
  await follow(last, first);
  await stop(first, 'fast');
  await rejoins(ahead, last);
});

test('one that fails, or has nothing to do, leaves pg_control as it was', async () => {
  const { brief, ahead } = await failOver('d', false);
  const before = readFileSync(controlPath(ahead.dataDir));
  await brief.postgres.checkpoint(5000);
  const refused = lab.agent({ ...ahead.options, rewind: { username: 'nobody' } }, ahead.port, []);
  await expect(refused.postgres.rewind(brief.upstream, noProgress)).rejects.toThrow('"nobody"');
  expect(readFileSync(controlPath(ahead.dataDir)).equals(before)).toBe(true);
  await ahead.postgres.rewind(brief.upstream, noProgress);
  expect(readFileSync(controlPath(ahead.dataDir)).equals(before)).toBe(true);
  await follow(ahead, brief);
});

test('S7: before version 16, nothing is discarded for a leader that is still on the former timeline', async () => {
  const { first, ahead } = await failOver('e', false);
  await first.postgres.start('primary', null, 20_000, noProgress, never);
  await ahead.postgres.rewind(first.upstream, noProgress);
  const version = Number(readFileSync(join(ahead.dataDir, 'PG_VERSION'), 'utf8'));
  const value = { state: version < 16 ? 'shut down in recovery' : 'in archive recovery' };
  expect(await controlOf(ahead)).toMatchObject({ value });
});

test('of a standby that was stopped while recovering from a crash is not accepted', async () => {
  const first = await primary(lab, 'f1');
  const ahead = await standby(lab, 'f2', first);
  const last = await standby(lab, 'f3', first);
  await lab.ask(first, 'CREATE TABLE t (x int); CREATE TABLE filler (); SELECT pg_switch_wal()');
  await lab.ask(first, 'INSERT INTO t VALUES (1)');
  const [row] = await lab.ask(first, 'SELECT pg_walfile_name(pg_switch_wal()) AS segment');
  await first.postgres.checkpoint(5000);
  await caughtUp(last, first);
  await stop(last, 'fast');
  await lab.ask(first, MOVES_MIN_RECOVERY_POINT);
  await caughtUp(ahead, first);
  await stop(ahead, 'immediate');
  await stop(first, 'immediate');

  const held = `${ahead.dataDir}.held`;
  const hold = `test %f = ${row?.segment} && touch ${held} && exec sleep 600; exit 1`;
  await ahead.postgres.configure(settings({ recoveryConf: { restore_command: hold } }));
  const starting = ahead.postgres
    .start('standby', null, 60_000, noProgress, never)
    .catch(() => undefined);
  await until('replay is held before the row', async () => existsSync(held));
  const pid = Number.parseInt(readFileSync(join(ahead.dataDir, 'postmaster.pid'), 'utf8'), 10);
  process.kill(pid, 'SIGINT');
  await starting;
  await stop(ahead, 'fast');
  expect(await controlOf(ahead)).toMatchObject({ value: { state: 'shut down in recovery' } });
  await ahead.postgres.configure(settings());

  await last.postgres.start('standby', null, 20_000, noProgress, never);
  await last.postgres.promote(2, 10_000, granted);
  await last.postgres.checkpoint(5000);
  await expect(ahead.postgres.rewind(last.upstream, noProgress)).rejects.toThrow('cloned again');
  expect(await interrupted(ahead)).toBe('rewind');
});

/** `ahead` has crashed with more WAL than `last`, which runs as a standby. */
async function crash(prefix: string, lastWords: string) {
  const first = await primary(lab, `${prefix}1`);
  const ahead = await standby(lab, `${prefix}2`, first);
  const last = await standby(lab, `${prefix}3`, first);
  await lab.ask(first, "CREATE TABLE t AS SELECT 'before' AS x");
  await caughtUp(last, first);
  await stop(last, 'fast');
  await lab.ask(first, "INSERT INTO t VALUES ('lost'); CREATE TABLE filler (x int)");
  await first.postgres.checkpoint(5000);
  await lab.ask(first, 'INSERT INTO filler SELECT generate_series(1, 1000)');
  await lab.ask(first, lastWords);
  await caughtUp(ahead, first);
  // It writes the pages out, which moves the minimum recovery point to the end of what is replayed.
  await lab.ask(ahead, 'CHECKPOINT');
  await stop(ahead, 'immediate');
  await stop(first, 'immediate');
  await last.postgres.start('standby', null, 20_000, noProgress, never);
  return { ahead, last };
}

test.each([
  ['with a commit', 'g', MOVES_MIN_RECOVERY_POINT],
  ['with the switch to another segment', 'h', 'SELECT pg_switch_wal()'],
])('of one that has crashed, and whose WAL ends %s', async (_what, prefix, lastWords) => {
  const { ahead, last } = await crash(prefix, lastWords);
  await rejoins(ahead, last);
});

/** Zeroes the WAL of the segment that ends at or has the minimum recovery point, but for the bytes that `keep` says. */
function cutWal({ dataDir }: Node, keep: (checkpointOffset: number) => number): void {
  const control = parseControlBytes(readFileSync(controlPath(dataDir)));
  if (control === null) throw new Error('pg_control cannot be read');
  const { minRecoveryEndLsn, minRecoveryEndTimeline, walSegmentSize: size } = control;
  const file = join(
    dataDir,
    'pg_wal',
    segmentName(minRecoveryEndTimeline, minRecoveryEndLsn - 1, size),
  );
  truncateSync(file, keep(control.checkpointLsn % size));
  truncateSync(file, size);
}

test('of a crashed standby whose WAL ends too soon is refused', async () => {
  const { ahead, last } = await crash('i', 'SELECT pg_switch_wal()');
  const before = readFileSync(controlPath(ahead.dataDir));
  cutWal(ahead, (checkpoint) => checkpoint + 1000);
  await expect(rejoins(ahead, last)).rejects.toThrow('its pages may be as new as');
  expect(await interrupted(ahead)).toBeNull();
  expect(readFileSync(controlPath(ahead.dataDir)).equals(before)).toBe(true);
});

test('of a just-rewound standby that lacks WAL requires a clone', async () => {
  const { ahead, last } = await crash('k', MOVES_MIN_RECOVERY_POINT);
  await last.postgres.promote(2, 10_000, granted);
  await last.postgres.checkpoint(5000);
  await ahead.postgres.rewind(last.upstream, noProgress);
  cutWal(ahead, () => 0);
  const nobody = { ...last.upstream, port: await freePort() };
  await expect(ahead.postgres.rewind(nobody, noProgress)).rejects.toThrow(NotBegun);
  expect(await interrupted(ahead)).toBeNull();
  await expect(ahead.postgres.rewind(last.upstream, noProgress)).rejects.toThrow('cloned again');
  expect(await interrupted(ahead)).toBe('rewind');
});

test('of one that has crashed on a later timeline than its checkpoint', async () => {
  const { brief, ahead, last } = await failOver('j', true, 'immediate');
  await stop(brief, 'immediate');
  await last.postgres.start('standby', null, 20_000, noProgress, never);
  await rejoins(ahead, last);
});

/** A deletion begins before the last common checkpoint, and only `ahead` gets its end. */
async function endOnlyOnStandby(
  prefix: string,
  end: string,
  primaryStop: StopMode,
  stopAhead = (ahead: Node) => stop(ahead, 'fast'),
) {
  const first = await primary(lab, `${prefix}1`);
  const ahead = await standby(lab, `${prefix}2`, first);
  const last = await standby(lab, `${prefix}3`, first);
  await lab.ask(first, "CREATE TABLE t AS SELECT 'before' AS x; CREATE TABLE filler ()");
  await lab.ask(first, 'CREATE TABLE hinted AS TABLE t');
  const client = await lab.sql(first);
  await client.query('BEGIN; DELETE FROM hinted');
  await first.postgres.checkpoint(5000);
  await caughtUp(last, first);
  await stop(last, 'fast');
  await client.query(end).finally(() => client.end());
  await lab.ask(first, MOVES_MIN_RECOVERY_POINT);
  await caughtUp(ahead, first);
  await lab.ask(ahead, 'TABLE hinted');
  await stop(first, primaryStop);
  await stopAhead(ahead);
  await last.postgres.start('standby', null, 20_000, noProgress, never);
  return { first, ahead, last };
}

test.each(['fast', 'immediate'] as const)(
  'of a standby whose query has seen a lost commit is not accepted (%s stop of the primary)',
  async (mode) => {
    const { ahead, last } = await endOnlyOnStandby(`hint${mode}`, 'COMMIT', mode);
    const rows = rejoins(ahead, last).then(() => lab.ask(ahead, 'TABLE hinted'));
    await expect(rows).rejects.toThrow(/hint bits.*cloned again/);
    expect(await interrupted(ahead)).toBe('rewind');
  },
);

test('of a standby that has seen a lost commit, and was promoted since, is not accepted', async () => {
  const { ahead, last } = await endOnlyOnStandby('since', 'COMMIT', 'immediate', async (node) => {
    await node.postgres.promote(2, 10_000, granted);
    await stop(node, 'fast');
  });
  const rows = rejoins(ahead, last).then(() => lab.ask(ahead, 'TABLE hinted'));
  await expect(rows).rejects.toThrow(/hint bits.*cloned again/);
  expect(await interrupted(ahead)).toBe('rewind');
});

test('of a standby that has seen a lost commit, and was recovered by a failed rewind since, is not accepted', async () => {
  const { ahead, last } = await endOnlyOnStandby('again', 'COMMIT', 'immediate', async (node) => {
    await lab.ask(node, 'CHECKPOINT');
    await stop(node, 'immediate');
  });
  await last.postgres.promote(2, 10_000, granted);
  await last.postgres.checkpoint(5000);
  const cancel = new AbortController();
  const untilRewind = (phase: string) => void (phase === 'pg_rewind' && cancel.abort());
  await expect(ahead.postgres.rewind(last.upstream, untilRewind, cancel.signal)).rejects.toThrow(
    NotBegun,
  );
  expect(await controlOf(ahead)).toMatchObject({ value: { state: 'shut down' } });
  const rows = ahead.postgres
    .rewind(last.upstream, noProgress)
    .then(() => follow(ahead, last))
    .then(() => lab.ask(ahead, 'TABLE hinted'));
  await expect(rows).rejects.toThrow(/hint bits.*cloned again/);
});

test('of a primary is accepted although it alone has committed a long transaction', async () => {
  const { first, last } = await endOnlyOnStandby('long', 'COMMIT', 'immediate');
  await rejoins(first, last);
  expect(await lab.ask(first, 'TABLE hinted')).toHaveLength(1);
});

test('of a demoted primary is accepted although a long transaction was rolled back', async () => {
  const { first, last } = await endOnlyOnStandby('demoted', 'ROLLBACK', 'fast');
  await first.postgres.start('standby', null, 20_000, noProgress, never);
  await stop(first, 'fast');
  await rejoins(first, last);
  expect(await lab.ask(first, 'TABLE hinted')).toHaveLength(1);
});
