/**
 * What Tenure leaves alone: other people's backups, a missing repository, a member's disk layout.
 * Each test continues where the previous one ended. The members have the setpriv of RHEL 8, and
 * directories with a space and an apostrophe.
 */
import {
  chmodSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { flushArchiver } from '../support/lab/archive.ts';
import { guarantee } from '../support/lab/failures.ts';
import { Cluster, Lab, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import type { Node } from '../support/lab/node.ts';
import { LOOPBACK } from '../support/lab/place.ts';
import { run } from '../support/lab/run.ts';
import { pathWithOldSetpriv } from './fixtures.ts';

const DEADLINE_MS = 180_000;
const POLL = { timeout: DEADLINE_MS, interval: 250 };
vi.setConfig({ testTimeout: 2 * DEADLINE_MS });

let lab: Lab;
let cluster: Cluster;
let n1: Node;
let n2: Node;
let repository: string;
let theirFile: string;
let theirs: string[];

const until = <T>(what: string, probe: () => Promise<T>) => waitFor(what, DEADLINE_MS, probe, 250);
const logOf = (node: Node) => readFileSync(node.log, 'utf8');
/** Both output streams, and the exit code. */
const ctl = (...args: string[]) =>
  run(
    [
      'sh',
      '-c',
      '"$@" 2>&1; echo "exit $?"',
      'sh',
      join(CHECKOUT, 'bin/tenurectl'),
      '-c',
      n1.configFile,
      ...args,
    ],
    { deadlineMs: DEADLINE_MS },
  );
const statusOf = async (node: Node) =>
  ((await node.rest('/api/db/status', { deadlineMs: DEADLINE_MS })).json as ClusterStatus).backup;
const pgbackrest = (...args: string[]) =>
  run(['pgbackrest', `--config=${theirFile}`, '--stanza=shop', ...args], {
    deadlineMs: DEADLINE_MS,
  });
const stored = async (): Promise<{ label: string; error: boolean }[]> =>
  JSON.parse(await pgbackrest('info', '--output=json'))[0].backup;
const labels = async () => (await stored()).map(({ label }) => label);
const archived = () => readdirSync(join(repository, 'archive'), { recursive: true }).map(String);
const archiveCommand = async () => (await n1.query('SHOW archive_command'))[0]?.archive_command;

function reload(backup: object) {
  for (const node of [n1, n2]) {
    node.configure({ tenure: { backup } });
    if (node.isRunning()) node.daemon?.signal('SIGHUP');
  }
}

async function create(...args: string[]) {
  const said = await ctl('backup', 'create', ...args);
  expect(said).toMatch(/exit 0\n$/);
  return { said, label: /Backup (\S+) created/.exec(said)?.[1] };
}

async function untilStreaming() {
  await cluster.healthy(DEADLINE_MS);
  await until(
    'the leader to see n2 streaming',
    async () => (await cluster.membersSeenBy(n1))[1]?.state === 'streaming',
  );
}

beforeAll(async () => {
  lab = Lab.open();
  repository = lab.path("team's backups");
  cluster = await Cluster.create(lab, {
    nodes: 2,
    haproxy: false,
    dcs: { ttl: 30, retry_timeout: 10 },
    env: { PATH: pathWithOldSetpriv(lab.path('bin')) },
    place: (name) => (name === 'n2' ? { ...LOOPBACK, disk: lab.path("n2's disk") } : LOOPBACK),
    config: { bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] } },
  });
  [n1, n2] = cluster.nodes as [Node, Node];
  n1.configure({ tenure: { state_dir: lab.path("n1's state") } });
  theirFile = join(lab.folder, 'pgbackrest.conf');
  writeFileSync(
    theirFile,
    `[global]\nrepo1-path=${repository}\nrepo1-retention-full=10\nstart-fast=y\ncompress-type=lz4\nrepo1-bundle=y
lock-path=${lab.path('lock')}\nlog-level-file=off
[shop]\npg1-path=${n1.dataDir}\npg1-port=${n1.postgresPort}\npg1-user=postgres\n`,
  );
  await n1.start();
  await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
}, 2 * DEADLINE_MS);
afterAll(() => lab.close());

it('logs no error between the reload and the restart of the setup', async () => {
  const schedule = { full: 0, incremental: 0, verify: 0 };
  reload({ repository: lab.path('first'), port: await lab.port(), schedule, fetch_timeout: 60 });
  await until('the log', async () => logOf(n1).includes('restart with --pending'));
  expect(logOf(n1)).not.toContain('ERROR');
  await until('the pending restart', async () => (await ctl('list')).includes('archive_mode'));
  expect(await ctl('restart', 'demo', '--pending', '--force')).toContain('exit 0');
  await until('the backup service', async () => (await statusOf(n1))?.backupError === null);
});

it("joins a team's repository, and keeps their backups and WAL", async () => {
  await pgbackrest('stanza-create', '--no-online');
  const command = `pgbackrest --config=${theirFile} --stanza=shop archive-push %p`;
  await ctl('edit-config', '--force', '-p', `archive_command=${command}`);
  await until('their archive_command', async () => (await archiveCommand()) === command);
  // An automatic ANALYZE would set hint bits, and so overwrite the pages that later tests damage.
  await n1.query(
    'CREATE TABLE orders WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 1000) AS id',
  );
  for (const type of ['full', 'full', 'diff', 'full'])
    await run(
      ['pgbackrest', `--config=${theirFile}`, '--stanza=shop', `--type=${type}`, 'backup'],
      {
        env: { PGHOST: n1.address },
        deadlineMs: DEADLINE_MS,
      },
    );
  theirs = await labels();
  const wal = archived();

  reload({ repository, stanza: 'shop' });
  await until('their backups', async () => (await statusOf(n1))?.last?.label === theirs.at(-1));
  await ctl('edit-config', '--force', '-p', 'archive_command=null');
  await until(
    "Tenure's archive_command",
    async () => !(await archiveCommand()).includes(theirFile),
  );
  const { said, label } = await create('--type', 'incr');
  await guarantee('bad restore', async () => {
    expect(await labels()).toEqual([...theirs, label]);
    expect(archived()).toEqual(expect.arrayContaining(wal));
  });
  theirs = await labels();
  expect(said).toContain('until you set tenure.backup.retention');
  await expect.poll(() => ctl('doctor'), POLL).toContain('backup.retention-not-set');
  // A warning of pgBackRest itself.
  for (const text of [said, logOf(n1)]) expect(text).toContain('cannot alter compress-type');
});

it('expires only its own backups by default', async () => {
  await create();
  const kept = [(await create()).label, (await create()).label];
  await guarantee('bad restore', async () => expect(await labels()).toEqual([...theirs, ...kept]));
});

it('does not replace an unmounted repository, even after losing its state in etcd', async () => {
  renameSync(repository, `${repository}.share`);
  mkdirSync(repository);
  const refused = await ctl('backup', 'create');
  await guarantee('bad restore', () => expect(readdirSync(repository)).toEqual([]));
  expect(refused).toMatch(/stanza shop is missing from .*--new-stanza\nexit 1/);
  await run([
    'etcdctl',
    `--endpoints=${cluster.etcd.hosts}`,
    '--command-timeout=60s',
    'del',
    '/service/demo/tenure/backup',
  ]);
  await until('a new state', async () => (await statusOf(n1))?.last === null);
  await expect.poll(() => ctl('doctor'), POLL).toContain('stanza shop is missing');
  const [{ segment } = {}] = await n1.query(
    "SELECT pg_walfile_name(pg_create_restore_point('unmounted')) AS segment, pg_switch_wal()",
  );
  await until(
    'the archiver to fail',
    async () => (await n1.query('TABLE pg_stat_archiver'))[0]?.last_failed_wal === segment,
  );
  expect(readdirSync(repository)).toEqual([]);

  rmSync(repository, { recursive: true });
  renameSync(`${repository}.share`, repository);
  await flushArchiver(n1);
  await guarantee('bad restore', () => expect(archived().join()).toContain(segment));
});

it("quotes pgBackRest's error when the repository takes no WAL", async () => {
  const folder = join(
    repository,
    'archive',
    archived().find((name) => /\/\w{16}$/.test(name)) ?? '',
  );
  chmodSync(folder, 0o500);
  try {
    const cause = /n1 cannot archive \w{24}: .*Permission denied/;
    expect(await ctl('backup', 'create')).toMatch(cause);
    await expect.poll(() => ctl('doctor', '-f', 'json'), POLL).toMatch(cause);
  } finally {
    chmodSync(folder, 0o700);
  }
});

it('applies a configured retention to the whole stanza', async () => {
  await n1.query(`CREATE TABLESPACE fast LOCATION '${lab.path('fast1')}'`);
  await n1.query('CREATE TABLE items TABLESPACE fast AS SELECT 7 AS id');
  reload({ retention: 1, create_replicas: true });
  await until('the reload', async () => {
    const status = await statusOf(n1);
    return status?.backupError === null && status.retentionWarning === undefined;
  });
  const [oldest] = archived()
    .filter((name) => /\w{24}-/.test(name))
    .sort();
  const { label } = await create();
  expect(await labels()).toEqual([label]);
  expect(archived()).not.toContain(oldest);
});

const links = () =>
  ['pg_wal', `pg_tblspc/${readdirSync(join(n2.dataDir, 'pg_tblspc'))}`].map((name) =>
    readlinkSync(join(n2.dataDir, name)),
  );

it('builds a replica from the repository in the directories configured for it', async () => {
  const [wal, fast] = [lab.path('wal2'), lab.path('fast2')];
  const basebackup = [{ waldir: wal }, { 'tablespace-mapping': `${lab.path('fast1')}=${fast}` }];
  n2.configure({ postgresql: { basebackup } });
  await n2.start();
  await untilStreaming();
  expect(readFileSync(join(n2.dataDir, 'backup_label.old'), 'utf8')).toContain('pgBackRest');
  expect(links()).toEqual([wal, fast]);
  expect(logOf(n2)).toContain('cloning from the backup repository');
  expect(logOf(n2)).toContain('replica has been created from the backup repository');
});

it.each([
  ['the backup repository', true],
  ['n1', false],
])("keeps the member's links in a reinitialize from %s", async (source, create_replicas) => {
  const before = links();
  await n2.stop(DEADLINE_MS);
  n2.configure({ postgresql: { basebackup: undefined }, tenure: { backup: { create_replicas } } });
  const logs = lab.path('logs2');
  rmSync(join(n2.dataDir, 'logs'), { force: true });
  symlinkSync(logs, join(n2.dataDir, 'logs'));
  await n2.start();
  await untilStreaming();
  expect(await ctl('reinit', 'demo', 'n2', '--force')).toContain('exit 0');
  await until('the clone', async () => logOf(n2).includes(`reinitialized from ${source}`));
  await untilStreaming();
  expect(links()).toEqual(before);
  expect(readlinkSync(join(n2.dataDir, 'logs'))).toBe(logs);
  expect(await n2.query('TABLE items')).toEqual([{ id: 7 }]);
});

it('backs up and verifies on the replica', async () => {
  expect((await create()).said).toContain('created on n2');
  expect(await ctl('backup', 'verify')).toContain('verified on n2');
});

async function damage(node: Node) {
  const [{ path } = {}] = await node.query("SELECT pg_relation_filepath('orders') AS path");
  const file = openSync(join(node.dataDir, path), 'r+');
  writeSync(file, 'damaged', 4000);
  closeSync(file);
  return path;
}

it('tries another member after page errors', async () => {
  const path = await damage(n2);
  // The primary's modification times decide what an incremental backup copies.
  utimesSync(join(n1.dataDir, path), 1, 1);
  const { said, label } = await create('--type', 'incr');
  expect(said).toContain(`taken on n2, is damaged: invalid page checksums in ${path}`);
  expect(said).toContain('created on n1');
  expect((await stored()).at(-1)).toMatchObject({ label, error: false });
});

it('keeps the last clean backup when every member has page errors', async () => {
  const before = await stored();
  await damage(n1);
  // n1 is checking the place of n2's damage, and may find its own before the backup does.
  expect(await ctl('backup', 'create')).toMatch(/n1(, is damaged| has damaged data).*\nexit 1/);
  await until('both members to be marked', async () =>
    /(damaged: true.*){2}/s.test(await ctl('list')),
  );
  expect(await ctl('backup', 'create')).toMatch(/n1 has damaged data.*\nexit 1/);
  await guarantee('bad restore', async () =>
    expect((await stored()).slice(0, before.length)).toMatchObject(before),
  );
});

it('creates a lost stanza again on request', async () => {
  await n2.stop(DEADLINE_MS);
  await n1.query('DROP TABLE orders');
  await until('n1 to be sound', async () => !(await n1.rest('/patroni')).text.includes('damaged'));
  rmSync(repository, { recursive: true });
  const { label } = await create('--new-stanza');
  expect(await labels()).toEqual([label]);
});
