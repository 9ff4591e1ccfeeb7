/** A switch of the WAL segment has little padding to send, and nobody else notices the filler. */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import {
  clock,
  type Node,
  never,
  noProgress,
  PostgresLab,
  primary,
  settings,
  standby,
  until,
} from '../lab.ts';

const MB = 1024 * 1024;
const SEGMENT = 16 * MB;
const TIMEOUT_MS = 10_000;
const lab = new PostgresLab();
const archive = join(lab.folder, 'archive');
let a: Node;
let b: Node;

const value = async (node: Node, sql: string) =>
  Object.values((await lab.ask(node, `SELECT ${sql}`))[0] ?? {})[0];
const inserted = async () => Number(await value(a, "pg_current_wal_insert_lsn() - '0/0'"));
const observe = () => a.postgres.observe({ searchWalEnd: false });

async function restart(more: Record<string, string>): Promise<void> {
  const parameters = { wal_level: 'logical', archive_command: `cp %p ${archive}/%f`, ...more };
  await a.postgres.stop('fast', { becomeStandby: false, timeoutMs: 20_000 });
  await observe();
  await a.postgres.configure(settings({ parameters, synchronous: true }));
  await a.postgres.start('primary', null, 20_000, noProgress, never);
  await a.postgres.setSynchronousNames('b', 20_000);
  const states = '(SELECT max(sync_state) FROM pg_stat_replication)';
  await until('a synchronous standby', async () => (await value(a, states)) === 'sync');
}

/** Returns the name of the new segment, which has one commit. */
async function beginSegment(): Promise<string> {
  await lab.ask(a, 'SELECT pg_switch_wal()');
  await lab.ask(a, 'INSERT INTO t SELECT generate_series(1, 100)');
  return String(await value(a, 'pg_walfile_name(pg_current_wal_lsn())'));
}

beforeAll(async () => {
  mkdirSync(archive);
  a = await primary(lab, 'a');
  await lab.ask(a, 'CREATE TABLE t (n int)');
  b = await standby(lab, 'b', a);
}, 60_000);
afterAll(async () => await lab.close());

test('without archiving a shutdown pads nothing, so nothing is filled', async () => {
  await restart({});
  await beginSegment();
  await a.postgres.fillSegment(['b'], () => true);
  expect((await inserted()) % SEGMENT).toBeLessThan(MB);
});

test('before a shutdown, the standby has nearly the whole segment, and a consumer gets no filler', async () => {
  await restart({ archive_mode: 'on' });
  await beginSegment();
  await lab.ask(a, "SELECT pg_create_logical_replication_slot('consumer', 'test_decoding')");
  await a.postgres.fillSegment(['b'], () => true);
  const received = Number(await value(b, "pg_last_wal_receive_lsn() - '0/0'"));
  expect(received % SEGMENT).toBeGreaterThan(SEGMENT - MB / 2);
  await lab.ask(a, 'INSERT INTO t VALUES (0)');
  const changes = "SELECT data FROM pg_logical_slot_get_changes('consumer', NULL, NULL)";
  expect((await lab.ask(a, changes)).map(({ data }) => String(data).split(' ')[0])).toEqual([
    'BEGIN',
    'table',
    'COMMIT',
  ]);
  await lab.ask(a, "SELECT pg_drop_replication_slot('consumer')");
});

test('a standby that receives nothing gets little filler queued, and does not hold up the switchover', async () => {
  await beginSegment();
  const receiver = Number(await value(b, '(SELECT pid FROM pg_stat_wal_receiver)'));
  process.kill(receiver, 'SIGSTOP');
  onTestFinished(() => void process.kill(receiver, 'SIGCONT'));
  await a.postgres.fillSegment(['b'], () => true);
  const offset = (await inserted()) % SEGMENT;
  expect(offset).toBeGreaterThan(MB / 2);
  expect(offset).toBeLessThan(2 * MB);
});

test('a cancelled switchover fills no further', async () => {
  await beginSegment();
  await a.postgres.fillSegment(['b'], () => false);
  expect((await inserted()) % SEGMENT).toBeLessThan(MB);
});

test('archive_timeout archives a commit with little padding, and an idle primary fills nothing', async () => {
  await restart({ archive_mode: 'on', archive_timeout: `${TIMEOUT_MS}ms` });
  // A daemon that has begun no switchover.
  a = lab.restarted(a);
  const name = await beginSegment();
  const archived = '(SELECT last_archived_wal FROM pg_stat_archiver)';
  const isArchived = async () => (await observe()) && (await value(a, archived)) === name;
  await until('the archived segment', isArchived, 60_000, 100);
  const segment = readFileSync(join(archive, name));
  expect(segment.findLastIndex((byte) => byte !== 0)).toBeGreaterThan(SEGMENT - MB / 2);

  const [from, since] = [await inserted(), clock.now()];
  const hasPassed = async () => (await observe()) && clock.now() - since > TIMEOUT_MS;
  await until('another archive_timeout', hasPassed, 60_000, 100);
  expect((await inserted()) - from).toBeLessThan(MB);
});
