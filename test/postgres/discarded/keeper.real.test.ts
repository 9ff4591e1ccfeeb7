/** What a rewind or a clone keeps of the commits that it discards. Segments have 1 MB. */
import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { DiscardedWal } from '../../../src/postgres/discarded/keeper.ts';
import { folderOf } from '../../../src/postgres/discarded/record.ts';
import { Source } from '../../../src/postgres/exec/tool-progress.ts';
import { guarantee } from '../../support/lab/failures.ts';
import {
  caughtUp,
  clock,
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

const MB = 1024 ** 2;
const DAY_MS = 86_400_000;

let lab: PostgresLab;
beforeEach(() => {
  lab = new PostgresLab();
});
afterEach(async () => {
  vi.restoreAllMocks();
  await lab.close();
});

const stop = (node: Node, mode: 'fast' | 'immediate') =>
  node.postgres.stop(mode, { becomeStandby: false, timeoutMs: 20_000 });
const rows = async (node: Node) =>
  (await lab.ask(node, 'SELECT x FROM t ORDER BY x')).map(({ x }) => x);
const folder = ({ postgres }: Node, id = '') => folderOf(postgres.parts.places.stateDir, id);

/** Each row is one commit, in a segment of its own. */
async function commit(node: Node, ...values: number[]): Promise<void> {
  for (const value of values) {
    await lab.ask(node, `INSERT INTO t VALUES (${value})`);
    await lab.ask(node, 'SELECT pg_switch_wal()');
  }
}

async function pair(): Promise<[Node, Node]> {
  const old = await primary(lab, 'db1', { initdb: ['data-checksums', { 'wal-segsize': '1' }] });
  await lab.ask(old, 'CREATE TABLE t (x int) WITH (autovacuum_enabled = off)');
  await lab.ask(old, 'ALTER SYSTEM SET autovacuum = off');
  await lab.ask(old, 'SELECT pg_reload_conf()');
  return [old, await standby(lab, 'db2', old)];
}

async function promote(next: Node, old: Node, timeline = 2): Promise<void> {
  await caughtUp(next, old);
  await next.postgres.promote(timeline, 10_000, granted);
  await next.postgres.checkpoint(5000);
}

async function follow(node: Node, leader: Node): Promise<void> {
  await node.postgres.start('standby', leader.upstream, 20_000, noProgress, never);
  await streaming(node);
  await caughtUp(node, leader);
}

async function keepWith(
  limits: ConstructorParameters<typeof DiscardedWal>[1],
  node: Node,
  from: Node,
) {
  const source = new Source(node.postgres.parts, from.upstream, never);
  const keeper = new DiscardedWal(node.postgres.parts, limits);
  await keeper.keep({ source, facts: await source.identify() }, noProgress, never);
  return keeper;
}

test('the WAL outlives the crash recovery and the rewind, and replays on a base backup', async () => {
  const [old, next] = await pair();
  const backup = await lab.node('backup');
  await backup.postgres.configure(settings());
  await backup.postgres.clone(old.upstream, noProgress, never);
  await lab.ask(old, 'INSERT INTO t VALUES (0)');
  await promote(next, old);
  const before = Date.now();
  await commit(old, 1, 2, 3);
  await lab.ask(old, 'BEGIN; INSERT INTO t VALUES (4); ROLLBACK');
  await stop(old, 'immediate');
  const cancel = new AbortController();
  const untilRewind = (phase: string) => void (phase === 'pg_rewind' && cancel.abort());
  await expect(old.postgres.rewind(next.upstream, untilRewind, cancel.signal)).rejects.toThrow();
  await old.postgres.rewind(next.upstream, noProgress);
  await follow(old, next);
  expect(await rows(old)).toEqual([0]);

  const { discarded } = lab.restarted(old).postgres;
  await discarded.tidy();
  const [found, other] = discarded.list();
  expect(other).toBeUndefined();
  expect(found).toMatchObject({ source: 'db2', commits: 3, keptCommits: 3, complete: true });
  expect(Date.parse(found?.firstCommitAt ?? '')).toBeGreaterThanOrEqual(before);
  expect(old.said.filter((line) => line.includes('db1 had 3 commits'))).toHaveLength(1);
  const restore_command = `cp ${folder(old, found?.id)}/%f %p`;
  await backup.postgres.configure(settings({ recoveryConf: { restore_command } }));
  await backup.postgres.start('standby', null, 20_000, noProgress, never);
  await until('the kept WAL is replayed', async () => (await rows(backup)).includes(3));
  await guarantee('bad restore', async () => expect(await rows(backup)).toEqual([0, 1, 2, 3]));
});

test('nothing is kept or said for WAL without a commit, or for the clone of a standby', async () => {
  const [old, next] = await pair();
  await promote(next, old);
  await lab.ask(old, 'BEGIN; INSERT INTO t VALUES (1); ROLLBACK');
  await stop(old, 'fast');
  await old.postgres.rewind(next.upstream, noProgress);
  await commit(next, 2);
  await follow(old, next);
  await stop(old, 'immediate');
  await old.postgres.clone(next.upstream, noProgress, never, true, 'discard');
  expect(old.postgres.discarded.list()).toEqual([]);
  expect(existsSync(folder(old))).toBe(false);
  expect(old.said.filter((line) => /lacks|fork/.test(line))).toEqual([]);
});

test('a clone keeps the commits of a second primary on the same timeline', async () => {
  const [leader, second] = await pair();
  await lab.ask(leader, 'INSERT INTO t VALUES (0)');
  await caughtUp(second, leader);
  await stop(second, 'fast');
  rmSync(join(second.dataDir, 'standby.signal'), { force: true });
  await second.postgres.start('primary', null, 20_000, noProgress, never);
  await commit(second, 1, 2);
  await commit(leader, 7, 8, 9);
  await stop(second, 'immediate');
  await second.postgres.clone(leader.upstream, noProgress, never, true, 'discard');
  expect(second.postgres.discarded.list()).toMatchObject([
    { id: expect.stringMatching(/^1-/), commits: 2, keptCommits: 2, complete: true },
  ]);
});

test('commits on two timelines are counted, and recycled WAL makes the number a lower bound', async () => {
  const [old, brief] = await pair();
  const last = await standby(lab, 'db3', old);
  await promote(last, old, 3);
  await commit(old, 1);
  await lab.ask(old, 'INSERT INTO t VALUES (2)');
  await promote(brief, old);
  await commit(brief, 3);
  await stop(brief, 'immediate');
  expect((await keepWith({}, brief, last)).list()).toMatchObject([
    { id: expect.stringMatching(/^2-/), commits: 3, keptCommits: 3, complete: true },
  ]);

  await stop(old, 'fast');
  const wal = join(old.dataDir, 'pg_wal');
  const [first] = readdirSync(folder(brief, readdirSync(folder(brief))[0])).sort();
  rmSync(join(wal, first ?? ''));
  expect((await keepWith({}, old, last)).list()).toMatchObject([
    { commits: 1, keptCommits: 1, complete: false, problem: expect.stringContaining('removed') },
  ]);
});

test('the WAL is bounded in size and age, and gives way to a full disk', async () => {
  const [old, next] = await pair();
  await promote(next, old);
  await commit(old, 1, 2, 3);
  await stop(old, 'immediate');
  const segments = (id?: string) =>
    readdirSync(folder(old, id)).filter((name) => name.length === 24);

  expect((await keepWith({ share: 0 }, old, next)).list()).toMatchObject([
    { commits: 3, keptCommits: 0, problem: 'the disk has too little free space' },
  ]);
  const [found] = (await keepWith({ bytes: 2 * MB }, old, next)).list();
  expect(found).toMatchObject({ commits: 3, keptCommits: 2, problem: 'the limit is 2 MB' });
  expect(segments(found?.id)).toHaveLength(2);
  expect((await keepWith({ totalBytes: 2 * MB }, old, next)).list()).toMatchObject([
    { keptCommits: 0, problem: expect.stringContaining('exceeded 2 MB') },
  ]);

  const keeper = await keepWith({}, old, next);
  const { dev } = statSync(folder(old));
  expect(await keeper.freeSpace([dev + 1])).toBe(false);
  expect(segments(found?.id)).toHaveLength(3);
  expect(await keeper.freeSpace([dev])).toBe(true);
  expect(segments(found?.id)).toEqual([]);
  expect(keeper.list()).toMatchObject([
    { commits: 3, keptCommits: 0, problem: 'it was deleted when the disk filled up' },
  ]);

  const left = async (one: DiscardedWal): Promise<number[]> => {
    await one.tidy();
    return [one.list().length, readdirSync(folder(old)).length];
  };
  const pass = (days: number) =>
    vi.spyOn(clock, 'now').mockReturnValue(clock.now() + days * DAY_MS);
  vi.spyOn(clock, 'wall').mockReturnValue(new Date(Date.now() + 400 * DAY_MS));
  expect(await left(keeper)).toEqual([1, 1]);
  pass(13.9);
  expect(await left(keeper)).toEqual([1, 1]);
  const restarted = new DiscardedWal(old.postgres.parts);
  expect(await left(restarted)).toEqual([1, 1]);
  pass(0.2);
  expect(await left(restarted)).toEqual([0, 0]);
});

test('a member that cannot keep the WAL reports that, and rejoins', async () => {
  const [old, next] = await pair();
  await promote(next, old);
  await commit(old, 1);
  await stop(old, 'immediate');
  writeFileSync(folder(old), 'a file in the place of the folder');
  await old.postgres.rewind(next.upstream, noProgress);
  await follow(old, next);
  expect(old.postgres.discarded.list()).toMatchObject([
    { commits: 1, keptCommits: 0, problem: expect.stringContaining('ENOTDIR') },
  ]);
  expect(old.said.join('\n')).toMatch(/warning: db1 had 1 commit that db2 lacks.* No WAL is kept/);
});
