/** After role changes, an earlier base backup and the archive still give the leader's rows (rule S12). */
import { existsSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeEach, expect, it } from 'vitest';
import {
  filesKeptAside,
  flushArchiver,
  untilNothingIsKeptAside,
  WalArchive,
} from '../../support/lab/archive.ts';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';

const DEADLINE_MS = 60_000;
let lab: Lab;
let archive: WalArchive;
let broken: string;

beforeEach(async () => {
  // Not after each test: a failure prints the logs first.
  await lab?.close();
  lab = Lab.open();
  archive = new WalArchive(lab);
  broken = join(lab.folder, 'broken');
});
afterAll(() => lab.close());

/** Two nodes with 1 MB segments, a table and a base backup. Archiving fails while the file `broken` exists. */
async function start(
  command = (_node: Node) => archive.parameters.archive_command,
  postgresql = {},
  dcs = {},
) {
  const cluster = await Cluster.create(lab, {
    nodes: 2,
    haproxy: false,
    dcs: { ttl: 8, maximum_lag_on_failover: 2 ** 30, postgresql, ...dcs },
    config: { bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] } },
  });
  for (const node of cluster.nodes) {
    const own = command(node);
    const archive_command = own && `test ! -e ${broken} && ${own}`;
    node.configure({
      postgresql: {
        parameters: { archive_mode: 'on', archive_command, unix_socket_directories: node.folder },
      },
    });
  }
  await cluster.startDaemons();
  const old = await cluster.healthy();
  await old.query('CREATE TABLE t (n serial)');
  await archive.backUp(old);
  return { cluster, old, next: cluster.others(old.name)[0] as Node };
}

/** One row in each of `count` segments; returns their names. */
async function fill(primary: Node, count: number) {
  const names = [];
  for (let i = 0; i < count; i++) {
    await primary.query('INSERT INTO t DEFAULT VALUES');
    names.push(
      (await primary.query('SELECT pg_walfile_name(pg_switch_wal()) AS name'))[0]?.name as string,
    );
  }
  return names;
}

const until = (what: string, probe: () => boolean | Promise<boolean>) =>
  waitFor(what, DEADLINE_MS, probe, 100);
const archived = (names: string[]) =>
  until(`${names} in the archive`, () =>
    names.every((name) => existsSync(join(archive.folder, name))),
  );
const replicated = (node: Node, rows: number) =>
  until(`${rows} rows`, async () => (await node.query('TABLE t')).length === rows);
const logOf = (node: Node) => readFileSync(node.log, 'utf8');

async function restoredRows(leader: Node, command?: string) {
  await leader.query('INSERT INTO t DEFAULT VALUES');
  await flushArchiver(leader);
  return (await archive.restore('TABLE t', command)).length;
}

async function switchOver(from: Node, to: Node) {
  const body = { leader: from.name, candidate: to.name };
  expect(
    (await from.rest('/switchover', { method: 'POST', body, deadlineMs: DEADLINE_MS })).status,
  ).toBe(200);
}

/** The standby gets none of what is written from here on. */
async function stopSending(primary: Node) {
  process.kill((await primary.query('SELECT pid FROM pg_stat_replication'))[0]?.pid, 'SIGSTOP');
}

it('skipped timeline numbers are archived, also those of an earlier promotion', async () => {
  const { cluster, old, next } = await start();
  const lost = '1\t0/100000\tpromoted, and lost\n';
  writeFileSync(join(archive.folder, '00000003.history'), lost);
  await next.stop();
  await old.stop();
  await run(['etcdctl', `--endpoints=${cluster.etcd.hosts}`, 'del', '--prefix', '/service/']);
  await old.start();
  await cluster.waitForPrimary();
  const skipped = [...'2456789AB'].map((digit) => `0000000${digit}.history`);
  await archived([...skipped, '0000000C.history']);
  await untilNothingIsKeptAside([old]);

  // As the first release leaves such a cluster.
  await old.kill();
  rmSync(`${old.dataDir}.tenure/archive`, { recursive: true });
  for (const name of skipped) rmSync(join(archive.folder, name));
  rmSync(join(old.dataDir, 'pg_wal', '00000005.history'));
  await old.start();
  await archived(skipped);
  await fill(await cluster.waitForPrimary(), 2);
  await guarantee('bad restore', async () => expect(await restoredRows(old)).toBe(3));
  expect(readFileSync(join(archive.folder, '00000003.history'), 'utf8')).toBe(lost);
});

it('a primary that comes back archives the segments whose marks a power loss has dropped', async () => {
  const { cluster, old, next } = await start(undefined, {}, { ttl: 60 });
  await next.stop();
  await flushArchiver(old);
  writeFileSync(broken, '');
  const names = await fill(old, 2);
  await old.killEverything();
  for (const name of names) rmSync(join(old.dataDir, 'pg_wal/archive_status', `${name}.ready`));
  rmSync(broken);
  await old.start();
  await cluster.waitForPrimary();
  expect(logOf(old)).toContain('[lead.start-then-promote]');
  await archived(names);
  await guarantee('bad restore', async () => expect(await restoredRows(old)).toBe(3));
});

it.each([
  ['a rewind', {}],
  ['a clone', { use_pg_rewind: false, remove_data_directory_on_diverged_timelines: true }],
])(
  'unarchived WAL outlives %s and a restart of the daemon, with an error and a metric',
  async (_how, postgresql) => {
    const { cluster, old, next } = await start(undefined, postgresql);
    await flushArchiver(old);
    writeFileSync(broken, '');
    const shared = await fill(old, 3);
    await replicated(next, 3);
    await stopSending(old);
    const diverged = await fill(old, 2);
    await old.killEverything();
    await cluster.waitForPrimary({ not: old.name });
    await old.start();
    await cluster.healthy();
    await until('five failed files', async () => (await filesKeptAside(old, 'failed')) === 5);
    expect(logOf(old)).toContain(
      `ERROR: cannot archive ${shared[0]}: archive_command failed with exit code 1`,
    );
    await old.kill();
    rmSync(broken);
    await old.start();
    await archived([...shared, ...diverged]);
    await untilNothingIsKeptAside(cluster.nodes);
    await guarantee('bad restore', async () => expect(await restoredRows(next)).toBe(4));
  },
);

it('the new primary archives for a dead one, which does not take the duplicates for a gap when it returns', async () => {
  // A script hides where the archive is, so only the members' reports can tell a duplicate from a failure.
  const script = join(lab.folder, 'archive.sh');
  writeFileSync(
    script,
    archive.parameters.archive_command.replaceAll('%p', '$1').replaceAll('%f', '$2'),
  );
  const { cluster, old, next } = await start(() => `sh ${script} %p %f`);
  await flushArchiver(old);
  writeFileSync(broken, '');
  const names = await fill(old, 5);
  await old.query('INSERT INTO t DEFAULT VALUES');
  await replicated(next, 6);
  await old.killEverything();
  rmSync(broken);
  // Left by a member that was promoted in the same segment, and lost.
  const last = (BigInt(`0x${names[4]}`) + 1n).toString(16).toUpperCase().padStart(24, '0');
  writeFileSync(join(archive.folder, `${last}.partial`), 'other contents');
  await cluster.waitForPrimary({ not: old.name });
  await archived(names);
  await guarantee('bad restore', async () => expect(await restoredRows(next)).toBe(7));
  rmSync(join(archive.folder, `${last}.partial`));
  await old.start();
  await cluster.healthy();
  await untilNothingIsKeptAside(cluster.nodes);
  expect(logOf(old)).not.toContain('cannot archive');
});

it('a switchover does not wait for a backlog, and leaves no gap', async () => {
  const slow = join(lab.folder, 'slow');
  const command = () => `(test ! -e ${slow} || sleep 2) && ${archive.parameters.archive_command}`;
  const { cluster, old, next } = await start(
    command,
    {},
    { synchronous_mode: true, synchronous_mode_strict: true },
  );
  await flushArchiver(old);
  writeFileSync(slow, '');
  const names = await fill(old, 40);
  await switchOver(old, next);
  // This commit needs the former primary as its synchronous standby.
  await cluster.healthy();
  await fill(next, 1);
  expect(readdirSync(archive.folder)).not.toContain(names.at(-1));
  expect(logOf(old)).not.toContain('SIGQUIT');
  rmSync(slow);
  await archived(names);
  await untilNothingIsKeptAside(cluster.nodes);
  await guarantee('bad restore', async () => expect(await restoredRows(next)).toBe(42));
  expect(logOf(old) + logOf(next)).not.toContain('cannot archive');
});

it('discarded commits stay out of a restore while the new primary is idle', async () => {
  const { cluster, old, next } = await start();
  await old.query('INSERT INTO t DEFAULT VALUES');
  await replicated(next, 1);
  await stopSending(old);
  const [diverged = ''] = await fill(old, 2);
  await old.killEverything();
  await cluster.waitForPrimary({ not: old.name });
  await old.start();
  await archived([diverged, `00000002${diverged.slice(8)}`]);
  await guarantee('bad restore', async () =>
    expect(await archive.restore('TABLE t')).toEqual([{ n: 1 }]),
  );
});

it('an upgraded daemon archives the histories and the backlog that the first release left', async () => {
  const { cluster, old, next } = await start();
  await switchOver(old, next);
  await cluster.healthy();
  const [segment = ''] = await fill(next, 1);
  const [last] = await next.query('SELECT pg_walfile_name(pg_current_wal_insert_lsn()) AS name');
  await switchOver(next, old);
  await cluster.healthy();
  // The spools are deleted below, and may hold the segment that the shutdown completed.
  await archived([segment, last?.name]);
  await untilNothingIsKeptAside(cluster.nodes);
  await old.rest('/config', { method: 'PATCH', body: { pause: true } });
  for (const node of cluster.nodes) {
    await until('the pause', async () => (await node.rest('/patroni')).text.includes('"pause"'));
    await node.stop();
    rmSync(`${node.dataDir}.tenure/archive`, { recursive: true });
  }
  await run([
    'etcdctl',
    `--endpoints=${cluster.etcd.hosts}`,
    'del',
    '--prefix',
    '/service/demo/members',
  ]);
  const missing = ['00000002.history', segment];
  for (const name of missing) rmSync(join(archive.folder, name));
  const mark = join(next.dataDir, 'pg_wal', 'archive_status', segment);
  renameSync(`${mark}.done`, `${mark}.ready`);
  await cluster.startDaemons();
  await archived(missing);
  await guarantee('bad restore', async () => expect(await restoredRows(old)).toBe(2));
});

it('a failing archiver is reported, and gets past a segment that was archived just before a crash', async () => {
  const { old } = await start();
  await flushArchiver(old);
  writeFileSync(broken, '');
  const [first = '', second = ''] = await fill(old, 2);
  await until('two failed files', async () => (await filesKeptAside(old, 'failed')) === 2);
  await until('the error', () =>
    logOf(old).includes(`ERROR: PostgreSQL's archiver fails on ${first}`),
  );
  writeFileSync(join(archive.folder, first), readFileSync(join(old.dataDir, 'pg_wal', first)));
  rmSync(broken);
  await old.query('SELECT pg_reload_conf()');
  await archived([second]);
  await untilNothingIsKeptAside([old]);
  await guarantee('bad restore', async () => expect(await restoredRows(old)).toBe(3));
});

it.each(['n', 'y'])(
  'pgBackRest with archive-async=%s restores across a failover and a switchover',
  async (async) => {
    const pgbackrest = (node: Node) => {
      const file = join(node.folder, 'pgbackrest.conf');
      const lines = [
        ...[
          '[global]',
          `repo1-path=${archive.folder}`,
          `archive-async=${async}`,
          'log-level-file=off',
        ],
        ...[
          `lock-path=${node.folder}/lock`,
          `spool-path=${node.folder}/spool`,
          'compress-type=none',
        ],
        ...['[db]', `pg1-path=${node.dataDir}`, `pg1-port=${node.postgresPort}`],
        ...[`pg1-socket-path=${node.folder}`, 'pg1-user=postgres'],
      ];
      if (!existsSync(file)) writeFileSync(file, lines.join('\n'));
      return `pgbackrest --config=${file} --stanza=db`;
    };
    writeFileSync(broken, '');
    const { cluster, old, next } = await start((node) => `${pgbackrest(node)} archive-push %p`);
    await run([...pgbackrest(old).split(' '), 'stanza-create']);
    await fill(old, 3);
    await replicated(next, 3);
    await stopSending(old);
    const [, diverged = ''] = await fill(old, 2);
    await old.killEverything();
    rmSync(broken);
    await cluster.waitForPrimary({ not: old.name });
    await old.start();
    await cluster.healthy();
    await fill(next, 2);
    await replicated(old, 5);
    await switchOver(next, old);
    await cluster.healthy();
    await until('the WAL that only the former primary had', () =>
      readdirSync(archive.folder, { recursive: true }).join().includes(diverged),
    );
    await untilNothingIsKeptAside(cluster.nodes);
    const get = `${pgbackrest(old)} --no-archive-async --pg1-path=${lab.folder}/backup archive-get %f %p`;
    await guarantee('bad restore', async () => expect(await restoredRows(old, get)).toBe(6));
  },
);

it('an archive_library gets the WAL of a dead primary through the new one', async () => {
  const parameters = {
    archive_library: 'basic_archive',
    'basic_archive.archive_directory': archive.folder,
  };
  const { cluster, old, next } = await start(() => '', { parameters });
  await flushArchiver(old);
  const [archiver] = await old.query(
    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'",
  );
  process.kill(archiver?.pid, 'SIGSTOP');
  const names = await fill(old, 3);
  await old.query('INSERT INTO t DEFAULT VALUES');
  await replicated(next, 4);
  await old.killEverything();
  await cluster.waitForPrimary({ not: old.name });
  await archived(names);
  await guarantee('bad restore', async () => expect(await restoredRows(next)).toBe(5));
});
