/** One cluster's life with backups. Each test continues where the previous one ended. */
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { RULES } from '../e2e/prometheus/shipped.ts';
import { flushArchiver, untilNothingIsKeptAside } from '../support/lab/archive.ts';
import { Cluster, Lab, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import { Node } from '../support/lab/node.ts';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 180_000;
const PASSPHRASE = 'passphrase of the repository';
const ROWS = 'SELECT * FROM orders ORDER BY id';
vi.setConfig({ testTimeout: 2 * DEADLINE_MS });

let lab: Lab;
let cluster: Cluster;
let n1: Node;
let n2: Node;
let copy: Node;
let repository: string;
let port: number;
let beforeDrop: { time: string; rows: unknown[] };

const dcs = { ttl: 30, retry_timeout: 10, maximum_lag_on_failover: 2 ** 30 };
const config = (schedule: object) => ({
  bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] },
  postgresql: { pg_hba: ['host all,replication all 127.0.0.1/32 md5'] },
  tenure: {
    backup: {
      repository,
      port,
      schedule,
      retention: 9,
      fetch_timeout: 60,
      create_replicas: true,
      options: { 'repo1-cipher-type': 'aes-256-cbc' },
      option_files: { 'repo1-cipher-pass': join(lab.folder, 'passphrase') },
    },
  },
});

const until = <T>(what: string, probe: () => Promise<T>) => waitFor(what, DEADLINE_MS, probe, 250);
const backup = (node: Node, ...args: string[]) =>
  run([join(CHECKOUT, 'bin/tenurectl'), '-c', node.configFile, 'backup', ...args], {
    deadlineMs: DEADLINE_MS,
  });
const restore = (node: Node, ...args: string[]) =>
  backup(node, 'restore', '--from', 'demo', ...args);
const etcdctl = (...args: string[]) =>
  run(['etcdctl', `--endpoints=${cluster.etcd.hosts}`, '--command-timeout=60s', ...args]);
const statusOf = async (node: Node) =>
  ((await node.rest('/api/db/status', { deadlineMs: DEADLINE_MS })).json as ClusterStatus).backup;
const filesIn = (folder: string) => readdirSync(folder, { recursive: true }).map(String).sort();
const newMember = (scope: string) =>
  Node.create(lab, {
    scope,
    name: scope,
    dcs,
    etcdHosts: cluster.etcd.hosts,
    config: config({ full: 0, incremental: 0, verify: 0 }),
  });
const insert = (node: Node) =>
  node.query('INSERT INTO orders (item) SELECT md5(random()::text) FROM generate_series(1, 3000)');

async function archivedHistory() {
  const [{ path } = {}] = await copy.query(`SELECT format('%s-1/%s.history',
    current_setting('server_version_num')::int / 10000, left(pg_walfile_name(pg_current_wal_lsn()), 8)) AS path`);
  return join(repository, 'archive/copy', path);
}

async function start(node: Node) {
  await node.start();
  await until(`${node.name} to lead`, async () => (await node.rest('/primary')).status === 200);
}

async function failOver(from: Node, to: Node) {
  await insert(from);
  const { length } = await from.query(ROWS);
  await until('replication', async () => (await to.query(ROWS)).length === length);
  const lease = /"lease":(\d+)/.exec(await etcdctl('get', '/service/demo/leader', '-w', 'json'));
  await from.killEverything();
  await etcdctl('lease', 'revoke', BigInt(lease?.[1] ?? 0).toString(16));
  await cluster.waitForPrimary({ not: from.name, deadlineMs: DEADLINE_MS });
}

beforeAll(async () => {
  lab = Lab.open();
  repository = join(lab.folder, 'repository');
  port = await lab.port();
  writeFileSync(join(lab.folder, 'passphrase'), `${PASSPHRASE}\n`);
  const schedule = { full: '36500d', incremental: 0, verify: '36500d' };
  cluster = await Cluster.create(lab, { nodes: 2, haproxy: false, dcs, config: config(schedule) });
  [n1, n2] = cluster.nodes as [Node, Node];
  copy = await newMember('copy');
});
afterAll(() => lab.close());

it('takes and verifies the first backup of a new cluster', async () => {
  await start(n1);
  await expect
    .poll(() => statusOf(n1), { timeout: DEADLINE_MS, interval: 250 })
    .toMatchObject({
      verified: { label: expect.any(String) },
      backupError: null,
      verificationError: null,
    });
  const listed = JSON.parse(await backup(n1, 'list', '-f', 'json'));
  expect(listed).toMatchObject([{ Type: 'full', TL: 1 }]);
  expect(await statusOf(n1)).toMatchObject({
    verified: { label: listed[0].Backup },
    verificationError: null,
  });
});

it('reports the metrics that the alerts use', async () => {
  // This cluster has one repository.
  const selectors = RULES.flatMap(({ expr }) => expr.match(/tenure_backup_(?!second_)\w+/g) ?? []);
  const reported = async () =>
    (await n1.rest('/metrics', { deadlineMs: DEADLINE_MS })).text.match(/^tenure_backup_\w+/gm);
  await expect
    .poll(reported, { timeout: DEADLINE_MS })
    .toEqual(expect.arrayContaining([...selectors, 'tenure_backup_verified_age_seconds']));
});

it('builds a replica from the repository', async () => {
  await n1.query('CREATE TABLE orders (id serial, item text)');
  await insert(n1);
  await n2.start();
  await cluster.healthy(DEADLINE_MS);
  expect(readFileSync(join(n2.dataDir, 'backup_label.old'), 'utf8')).toContain('pgBackRest');
});

it('falls back to the primary when its TLS server cannot start, and says why', async () => {
  const other = createServer((socket) => socket.destroy()).listen(port, '127.0.0.1');
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  await until(
    'the leader to see n2 streaming',
    async () => (await cluster.membersSeenBy(n1))[1]?.state === 'streaming',
  );
  expect(await backup(n2, 'create', '--type', 'incr')).toContain(
    `created on n1 (the primary, because the attempt on n2 failed: no TLS server on n1: port ${port} is in use`,
  );
});

it('backs up from the replica', async () => {
  expect(await backup(n1, 'create')).toMatch(/^Backup \S+F created on n2 \(a healthy replica\)/);
});

it('follows the schedule after two failovers and a dropped table', async () => {
  await failOver(n1, n2);
  await n1.start();
  await cluster.healthy(DEADLINE_MS);
  await failOver(n2, n1);
  await insert(n1);
  const [now] = await n1.query('SELECT now()::text AS time');
  beforeDrop = { time: now?.time, rows: await n1.query(ROWS) };
  await n1.query('DROP TABLE orders');

  const before = (await statusOf(n1))?.last?.label;
  // An interval whose first multiple is now.
  const incremental = Math.floor((Date.now() - Date.UTC(1970, 0, 4, 1)) / 1000);
  n1.configure({ tenure: { backup: { schedule: { incremental } } } });
  n1.daemon?.signal('SIGHUP');
  await until('a backup', async () => (await statusOf(n1))?.last?.label !== before);
  const listed: { Type: string }[] = JSON.parse(await backup(n1, 'list', '-f', 'json'));
  expect(listed.map(({ Type }) => Type)).toEqual(['full', 'incr', 'full', 'incr']);
  await untilNothingIsKeptAside([n1]);
  await n1.stop(DEADLINE_MS);
});

it('keeps the passphrase out of etcd, the logs and the settings', async () => {
  const files = [n1.log, n2.log, join(n1.dataDir, 'postgresql.conf')].map((path) =>
    readFileSync(path, 'utf8'),
  );
  expect([await etcdctl('get', '--prefix', '/'), ...files].join()).not.toContain(PASSPHRASE);
});

it('changes nothing for a target outside the archive', async () => {
  await expect(restore(copy, '--time', '2001-01-01 00:00Z')).rejects.toThrow(
    'is before the oldest backup',
  );
  await expect(restore(copy, '--time', new Date().toISOString())).rejects.toThrow(
    'is after the end of the archive: its last transaction',
  );
  expect(filesIn(copy.folder)).toEqual(['config.yml']);
});

it('lists the stanzas when the one asked for does not exist', async () => {
  await expect(backup(copy, 'restore', '--from', 'main', '--end')).rejects.toThrow(
    'the repository has no stanza main; it has demo',
  );
});

it("refuses a directory that is not empty, the source's scope and its stanza", async () => {
  await expect(restore(n1, '--end')).rejects.toThrow('cluster demo already exists in etcd');
  const node = await newMember('refused');
  node.configure({ tenure: { backup: { stanza: 'demo' } } });
  await expect(restore(node, '--end')).rejects.toThrow(
    'would write to the existing archive of demo',
  );
  mkdirSync(join(node.dataDir, 'mine'), { recursive: true });
  await expect(restore(node, '--end')).rejects.toThrow(`${node.dataDir} is not empty`);
  expect(filesIn(node.folder)).toEqual(['config.yml', 'data', 'data/mine']);
});

it('restores every row of the moment before the drop, and leaves the archive alone', async () => {
  const archive = filesIn(join(repository, 'archive/demo'));
  copy.configure({ postgresql: { authentication: { superuser: { password: 'another' } } } });
  copy.configure({ tenure: { backup: { stanza: 'former' } } });
  await restore(copy, '--time', beforeDrop.time);
  expect(await etcdctl('get', '/service/copy/initialize')).toMatch(/\d{18}/);
  appendFileSync(join(copy.dataDir, 'postgresql.base.conf'), '\narchive_timeout = 1h\n');
  await start(copy);
  expect(beforeDrop.rows).toHaveLength(12_000);
  expect(await copy.query(ROWS)).toEqual(beforeDrop.rows);
  await flushArchiver(copy);
  expect(filesIn(join(repository, 'archive/demo'))).toEqual(archive);
  expect(await etcdctl('get', '/service/copy/config')).toContain('"ttl":30');
});

it('adds the history file of a timeline that began before the stanza', async () => {
  copy.configure({ tenure: { backup: { stanza: 'copy' } } });
  copy.daemon?.signal('SIGHUP');
  await until('the reload', async () =>
    (await copy.query('SHOW archive_command'))[0]?.archive_command.includes('--stanza=copy'),
  );
  await until('the backup service', () => statusOf(copy));
  await backup(copy, 'create');
  expect(readFileSync(await archivedHistory())).not.toHaveLength(0);
});

it("leaves the operator's own setting in force", async () => {
  expect(await copy.query('SHOW archive_timeout')).toEqual([{ archive_timeout: '1h' }]);
});

it("does not replay CREATE TABLESPACE into the live server's directory", async () => {
  await copy.query(`CREATE TABLESPACE live LOCATION '${lab.path('live')}'`);
  await copy.query('ALTER TABLE orders SET TABLESPACE live');
  await flushArchiver(copy);
  await expect(backup(copy, 'verify')).rejects.toThrow('would overwrite the live one');
});

it("restores to an LSN without the source's tablespace, subscription and archive_command", async () => {
  const [{ archive_command: command } = {}] = await copy.query('SHOW archive_command');
  await copy.query(`ALTER SYSTEM SET archive_command = '${command}'`);
  await copy.query(
    `CREATE SUBSCRIPTION feed CONNECTION 'host=${lab.path('publisher')} port=1' PUBLICATION p WITH (connect = false)`,
  );
  await copy.query('ALTER SUBSCRIPTION feed ENABLE');
  await backup(copy, 'create', '--type', 'diff');
  await insert(copy);
  const rows = await copy.query(ROWS);
  const [{ lsn } = {}] = await copy.query('SELECT pg_current_wal_lsn() AS lsn');
  await copy.query('TRUNCATE orders');
  await flushArchiver(copy);

  const node = await newMember('second');
  expect(await backup(node, 'restore', '--from', 'copy', '--lsn', lsn)).toContain(
    'its slot was feed',
  );
  await start(node);
  expect(await node.query(ROWS)).toEqual(rows);
  expect(
    await node.query(`SELECT subenabled, subslotname, pg_tablespace_location(t.oid) AS location,
      current_setting('archive_command') AS command FROM pg_subscription, pg_tablespace t WHERE spcname = 'live'`),
  ).toEqual([
    {
      subenabled: false,
      subslotname: null,
      location: `${node.dataDir}.tablespaces/live`,
      command: expect.stringContaining('--stanza=second'),
    },
  ]);
  await node.killEverything();
});

it('fails a verification on a gap in the archive, and removes the scratch directory', async () => {
  await insert(copy);
  await flushArchiver(copy);
  const folder = join(repository, 'archive/copy');
  const segment =
    filesIn(folder)
      .filter((name) => /\w{24}-\w+\.zst$/.test(name))
      .at(-2) ?? '';
  renameSync(join(folder, segment), join(lab.folder, 'segment'));
  // The leader replaces a lost history file before the job starts.
  rmSync(await archivedHistory());
  await expect(backup(copy, 'verify')).rejects.toThrow(
    `the archive lacks WAL file ${/\w{24}/.exec(segment)}`,
  );
  expect(existsSync(`${copy.dataDir}.tenure/backup/verify-copy-copy`)).toBe(false);
});

it('archives until the restart when the section is removed', async () => {
  copy.configure({ tenure: { backup: undefined } });
  copy.daemon?.signal('SIGHUP');
  const setting = async (name: string) => (await copy.query(`SHOW ${name}`))[0]?.[name];
  // PostgreSQL 13 changes restore_command only at a restart.
  const inFile = "SELECT FROM pg_file_settings WHERE name = 'archive_mode' AND setting = 'on'";
  await until('the reload', async () =>
    Number(await setting('server_version_num')) < 140_000
      ? (await copy.query(inFile)).length === 0
      : (await setting('restore_command')) === '',
  );
  expect(await setting('archive_command')).toContain('archive-push');
});
