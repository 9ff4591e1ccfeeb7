/** Rewinds and clones under ordinary trouble: they succeed, or fail without destroying anything. */
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { allProcesses, processTitle, signalProcess } from '../../../src/base/proc.ts';
import type { LocalPostgresOptions } from '../../../src/postgres/options.ts';
import type { Timeouts } from '../../../src/postgres/postgres.ts';
import * as elsewhere from '../../../src/postgres/provision/tablespaces.ts';
import { Upstreams } from '../../../src/postgres/sql/upstream-pool.ts';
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

const STALL_MS = 4000;
const SMALL_WAL = { initdb: ['data-checksums', { 'wal-segsize': '1' }] };
const binDir = process.env.TENURE_LAB_BIN_DIR;
const BIN = binDir === undefined ? {} : { binDir };

let lab: PostgresLab;
beforeEach(() => {
  lab = new PostgresLab();
});
afterEach(async () => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  await lab.close();
});

const interrupted = async (node: Node) =>
  (await node.postgres.observe({ searchWalEnd: false })).interrupted;
const crash = (node: Node) =>
  node.postgres.stop('immediate', { becomeStandby: false, timeoutMs: 20_000 });
const limit = (node: Node, timeouts: Timeouts) =>
  node.postgres.configure({ ...settings(), timeouts });
const rows = async (node: Node) =>
  (await lab.ask(node, 'SELECT x FROM t ORDER BY x')).map(({ x }) => x);
const segments = (node: Node) =>
  readdirSync(join(node.dataDir, 'pg_wal'))
    .filter((name) => name.length === 24)
    .sort();

async function fillSegments(node: Node, count: number): Promise<void> {
  await lab.ask(
    node,
    `SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal() FROM generate_series(1, ${count})`,
  );
}

/** `old` has crashed with a row that `leader` lacks, `busy` segments after their last common checkpoint. */
async function failOver(busy = 0, more: Partial<LocalPostgresOptions> = {}) {
  const old = await primary(lab, 'old', { ...BIN, ...SMALL_WAL, ...more });
  const leader = await standby(lab, 'leader', old, BIN);
  await old.postgres.configure(
    settings({ parameters: { wal_keep_size: '16MB', max_wal_size: '1GB' } }),
  );
  await lab.ask(old, "CREATE TABLE t AS SELECT 'common' AS x");
  await fillSegments(old, busy);
  await caughtUp(leader, old);
  await leader.postgres.promote(2, 10_000, granted);
  await leader.postgres.checkpoint(20_000);
  await lab.ask(old, "INSERT INTO t VALUES ('unreplicated')");
  await crash(old);
  // As after a checkpoint that had begun: no slot holds the older WAL.
  rmSync(join(old.dataDir, 'pg_replslot', 'leader'), { recursive: true });
  return { old, leader };
}

async function follows(node: Node, leader: Node): Promise<void> {
  await node.postgres.start('standby', leader.upstream, 60_000, noProgress, never);
  await streaming(node);
  await caughtUp(node, leader);
  expect(await rows(node)).toEqual(['common']);
}

async function isIntact(old: Node): Promise<void> {
  expect(await interrupted(old)).toBeNull();
  await old.postgres.start('primary', null, 60_000, noProgress, never);
  expect(await rows(old)).toEqual(['common', 'unreplicated']);
}

function signalServer(node: Node, signal: NodeJS.Signals, title = ''): void {
  const postmaster = Number.parseInt(
    readFileSync(join(node.dataDir, 'postmaster.pid'), 'utf8'),
    10,
  );
  for (const entry of allProcesses())
    if ([entry.pid, entry.parent].includes(postmaster) && processTitle(entry.pid).includes(title))
      signalProcess(entry, signal);
}

describe('a rewind', () => {
  test('keeps the WAL it needs through the crash recovery of a busy primary', async () => {
    const { old, leader } = await failOver(24);
    await old.postgres.rewind(leader.upstream, noProgress);
    await follows(old, leader);
  });

  test('removes a postmaster.pid that names another process', async () => {
    const { old, leader } = await failOver();
    const [other] = readFileSync(join(leader.dataDir, 'postmaster.pid'), 'utf8').split('\n');
    writeFileSync(join(old.dataDir, 'postmaster.pid'), `${other}\n${old.dataDir}\n`);
    await old.postgres.rewind(leader.upstream, noProgress);
    await follows(old, leader);
  });

  test('leaves nothing for this node to archive', async () => {
    const { old, leader } = await failOver(2);
    const waiting = segments(leader)[0];
    const status = (node: Node, name = '') => join(node.dataDir, 'pg_wal', 'archive_status', name);
    rmSync(status(leader, `${waiting}.done`), { force: true });
    writeFileSync(status(leader, `${waiting}.ready`), '');
    await old.postgres.rewind(leader.upstream, noProgress);
    const marks = readdirSync(status(old));
    expect(marks.filter((name) => name.endsWith('.ready'))).toEqual([]);
    for (const name of segments(old).filter((one) => one.startsWith('00000001')))
      expect(marks).toContain(`${name}.done`);
  });

  test('runs a restore_command of custom_conf with its variables and working directory', async () => {
    const customConf = join(lab.folder, 'custom.conf');
    writeFileSync(customConf, '');
    const { old, leader } = await failOver(3, { customConf, configDir: join(lab.folder, 'etc') });
    await isIntact(old);
    await crash(old);
    cpSync(join(old.dataDir, 'pg_wal'), join(lab.folder, 'archive'), { recursive: true });
    const diverged = segments(leader).find((name) => name.startsWith('00000002')) ?? '';
    for (const name of segments(old).filter((one) => one.slice(8) < diverged.slice(8)))
      rmSync(join(old.dataDir, 'pg_wal', name));
    rmSync(join(old.dataDir, 'postgresql.conf'), { force: true });
    vi.stubEnv('PGBACKREST_REPO1_PATH', '../archive');
    writeFileSync(customConf, "restore_command = 'cp $PGBACKREST_REPO1_PATH/%f %p'\n");
    await old.postgres.rewind(leader.upstream, noProgress);
    await follows(old, leader);
  });

  test('that lacks a privilege, or fails while reading, leaves the data intact', async () => {
    const { old, leader } = await failOver();
    for (const name of [
      'pg_ls_dir(text, boolean, boolean)',
      'pg_read_binary_file(text, bigint, bigint, boolean)',
    ]) {
      await lab.ask(leader, `REVOKE EXECUTE ON FUNCTION ${name} FROM rewinder`);
      const failure = await old.postgres.rewind(leader.upstream, noProgress).catch(String);
      expect(await interrupted(old)).toBeNull();
      const grant = `GRANT EXECUTE ON FUNCTION ${name} TO "rewinder"`;
      expect(failure).toContain(grant);
      await lab.ask(leader, grant);
    }
    mkdirSync(join(leader.dataDir, 'unreadable'), { mode: 0 });
    await expect(old.postgres.rewind(leader.upstream, noProgress)).rejects.toThrow('file list');
    rmdirSync(join(leader.dataDir, 'unreadable'));
    await isIntact(old);
  });

  test('is not begun while a file that it would copy is unreadable, and copes with read-only ones', async () => {
    const { old, leader } = await failOver();
    const copy = (node: Node) => join(node.dataDir, 'pg_hba.conf.orig');
    for (const node of [old, leader]) {
      writeFileSync(copy(node), 'a copy', { mode: 0 });
      writeFileSync(join(node.dataDir, 'server.key'), 'a key', { mode: 0o400 });
    }
    writeFileSync(join(old.dataDir, 'only-here'), 'a note', { mode: 0 });
    for (const [node, text] of [
      [leader, /file list of leader .*pg_hba\.conf\.orig.* chown/],
      [old, /may not write .*pg_hba\.conf\.orig; run: chmod/],
    ] as const) {
      const failure = await old.postgres.rewind(leader.upstream, noProgress).catch(String);
      expect(await interrupted(old)).toBeNull();
      expect(failure).toMatch(text);
      chmodSync(copy(node), 0o600);
    }
    await old.postgres.rewind(leader.upstream, noProgress);
    await follows(old, leader);
  });

  test('whose daemon died in crash recovery can be repeated', async () => {
    const { old, leader } = await failOver();
    const marker = `${old.dataDir}.tenure/work.json`;
    const cancel = new AbortController();
    const progress = (phase: string): void => {
      if (phase !== 'crash recovery') return;
      cpSync(marker, `${marker}.then`);
      cancel.abort();
    };
    await expect(old.postgres.rewind(leader.upstream, progress, cancel.signal)).rejects.toThrow(
      'cancelled',
    );
    renameSync(`${marker}.then`, marker);
    const next = lab.restarted(old);
    await next.postgres.configure(settings());
    await next.postgres.rewind(leader.upstream, noProgress);
    await follows(next, leader);
  });

  test('gives up a frozen source, and the half-rewound directory is kept', async () => {
    const { old, leader } = await failOver();
    writeFileSync(join(leader.dataDir, 'ballast'), Buffer.alloc(200 * 2 ** 20));
    await limit(old, { stallMs: STALL_MS });
    const rewinding = old.postgres.rewind(leader.upstream, (phase) => {
      if (phase === 'pg_rewind: copying') signalServer(leader, 'SIGSTOP');
    });
    await expect(rewinding).rejects.toThrow('pg_rewind made no progress for 4 s');
    expect(await interrupted(old)).toBe('rewind');
    signalServer(leader, 'SIGCONT');
    rmSync(join(leader.dataDir, 'ballast'));
    await limit(old, {});

    const clone = () => old.postgres.clone(leader.upstream, noProgress, never, false, 'keep');
    writeFileSync(join(old.dataDir, 'evidence'), '');
    const tablespace = join(old.dataDir, 'pg_tblspc', '1');
    symlinkSync(join(lab.folder, 'space'), tablespace);
    await expect(clone()).rejects.toThrow('set remove_data_directory_on_rewind_failure');
    expect(old.said).toContainEqual(expect.stringMatching(/^error: not replacing/));
    rmSync(tablespace);
    await clone();
    await follows(old, leader);
    const aside = /warning: moved the data directory to (\S+):/.exec(old.said.join('\n'))?.[1];
    expect(existsSync(`${aside}/evidence`)).toBe(true);
  });
});

describe('a clone', () => {
  test('waits for the checkpoint of a living source, but not of a frozen one', async () => {
    const leader = await primary(lab, 'leader', BIN);
    const node = await lab.node('node', BIN);
    await limit(node, { stallMs: STALL_MS });
    signalServer(leader, 'SIGSTOP', 'checkpointer');
    const startedAt = clock.now();
    let heardAt = startedAt;
    const cloning = node.postgres
      .clone(
        leader.upstream,
        () => {
          heardAt = clock.now();
        },
        never,
      )
      .catch(String);
    await until('it outlasts the stall timeout', () => heardAt - startedAt > 1.5 * STALL_MS);
    signalServer(leader, 'SIGSTOP');
    expect(await cloning).toContain('pg_basebackup made no progress for 4 s');
  });

  test('ends at clone_timeout, whichever method runs', async () => {
    const leader = await primary(lab, 'leader', BIN);
    const node = await lab.node('node', BIN);
    const command = `sh -c 'trap "exit 0" TERM; sleep 600 & wait'`;
    const own = { name: 'own', command, options: {}, noParameters: true, keepData: false };
    const making = {
      replicaMethods: [own, 'basebackup' as const],
      basebackup: [{ 'max-rate': '32k' }],
      rewind: [],
    };
    await node.postgres.configure({
      ...settings({ replicaCreation: making }),
      timeouts: { cloneMs: 1000 },
    });
    await expect(node.postgres.clone(leader.upstream, noProgress, never)).rejects.toThrow(
      /pg_basebackup timed out after 1000 ms.*tenure.clone_timeout/,
    );
    expect(node.said.join()).toContain('own: sh timed out after 1000 ms');
  });

  test('can be compressed by the server', async () => {
    const leader = await primary(lab, 'leader', BIN);
    const node = await standby(lab, 'node', leader, {
      ...BIN,
      basebackup: [{ compress: 'server-gzip:1' }],
    });
    const version = Number(readFileSync(join(node.dataDir, 'PG_VERSION'), 'utf8'));
    expect(node.said.join().includes('compress is ignored')).toBe(version < 15);
  });

  test('moves a tablespace aside whose data directory was deleted', async () => {
    const [original, space] = [`${lab.folder}/kept-original`, `${lab.folder}/kept`];
    const leader = await primary(lab, 'source', { ...BIN, ...SMALL_WAL });
    mkdirSync(original);
    await lab.ask(leader, `CREATE TABLESPACE far LOCATION '${original}'`);
    await lab.ask(leader, "CREATE TABLE t TABLESPACE far AS SELECT 'common' AS x");
    const basebackup = [{ 'tablespace-mapping': `${original}=${space}` }];
    const node = await standby(lab, 'emptied', leader, { ...BIN, basebackup });
    await crash(node);
    rmSync(node.dataDir, { recursive: true });
    await node.postgres.clone(leader.upstream, noProgress, never);
    await follows(node, leader);
    const aside = readdirSync(lab.folder).filter((name) => name.startsWith('kept.left-over.'));
    expect(aside.map((name) => readdirSync(join(lab.folder, name)))).toEqual([readdirSync(space)]);
  });

  test('clears left-over WAL and tablespaces only for a reinitialize, and never another server’s', async () => {
    const [original, space, waldir] = [
      `${lab.folder}/original`,
      `${lab.folder}/space`,
      `${lab.folder}/wal`,
    ];
    const leader = await primary(lab, 'leader', { ...BIN, ...SMALL_WAL });
    mkdirSync(original);
    await lab.ask(leader, `CREATE TABLESPACE far LOCATION '${original}'`);
    await lab.ask(leader, "CREATE TABLE t TABLESPACE far AS SELECT 'common' AS x");
    const basebackup = [{ 'tablespace-mapping': `${original}=${space}` }, { waldir }];
    const node = await standby(lab, 'node', leader, { ...BIN, basebackup });
    const reinitialize = (one: Node) =>
      one.postgres.clone(leader.upstream, noProgress, never, false, 'discard');
    await crash(node);
    rmSync(node.dataDir, { recursive: true });
    await expect(node.postgres.clone(leader.upstream, noProgress, never)).rejects.toThrow(
      'not empty',
    );

    const foreign = join(waldir, 'F'.repeat(24));
    writeFileSync(foreign, Buffer.alloc(64, 1));
    await expect(reinitialize(node)).rejects.toThrow('WAL of another cluster');
    rmSync(foreign);
    await reinitialize(node);
    await follows(node, leader);

    const unmapped = await lab.node('unmapped', BIN);
    await expect(reinitialize(unmapped)).rejects.toThrow(
      `not clearing ${original}: a running PostgreSQL`,
    );
    // As when the leader runs in another container, on the same volume.
    const hidden = vi.spyOn(elsewhere, 'refuseInUse').mockResolvedValue();
    await expect(reinitialize(unmapped)).rejects.toThrow('leader uses the same directory');
    hidden.mockRestore();
    expect(readdirSync(original)).toEqual(readdirSync(space));

    // As on a machine of its own, where the leader's path is another directory, which a stopped server may use.
    const stale = join(lab.folder, 'stale');
    cpSync(space, stale, { recursive: true });
    await crash(node);
    vi.spyOn(Upstreams.prototype, 'tablespaces').mockResolvedValueOnce([stale]);
    await reinitialize(node);
    expect(readdirSync(stale)).toEqual([]);
    const aside = readdirSync(lab.folder).filter((name) => name.startsWith('stale.left-over.'));
    expect(aside.map((name) => readdirSync(join(lab.folder, name)))).toEqual([readdirSync(space)]);
  });
});
