/** Verification and the restore window, on one member. Each test continues where the previous one ended. */
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { flushArchiver } from '../support/lab/archive.ts';
import { binDir } from '../support/lab/binaries.ts';
import { guarantee } from '../support/lab/failures.ts';
import { Cluster, Lab, type Node, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 180_000;
const POLL = { timeout: DEADLINE_MS, interval: 250 };
vi.setConfig({ testTimeout: 2 * DEADLINE_MS });

/** Sound, but a check could fail on them, wait for them or run their code. */
const UNUSUAL = `
  CREATE EXTENSION amcheck VERSION '1.0';
  CREATE FUNCTION helper(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)';
  CREATE TABLE documents (id serial UNIQUE DEFERRABLE, body text, tags int[]);
  INSERT INTO documents (body) SELECT string_agg(md5(n::text), '') FROM generate_series(1, 500) n;
  CREATE FUNCTION unqualified(text) RETURNS int IMMUTABLE LANGUAGE plpgsql
    SET search_path = public AS 'BEGIN RETURN length(helper($1)); END';
  CREATE INDEX ON documents (unqualified(body));
  ALTER FUNCTION unqualified RESET search_path;
  CREATE INDEX ON documents USING gin (tags);
  CREATE UNLOGGED TABLE cache (id int PRIMARY KEY);
  CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY HASH (id);
  CREATE MATERIALIZED VIEW later AS SELECT 1 WITH NO DATA;
  CREATE FUNCTION forbid() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no DDL''; END';
  CREATE EVENT TRIGGER forbid ON ddl_command_start EXECUTE FUNCTION forbid();
  ALTER EVENT TRIGGER forbid ENABLE ALWAYS`;

interface Listed {
  Backup: string;
  Finished: string;
  'End LSN': string;
  State: string;
  'Restores until'?: string;
}

let lab: Lab;
let node: Node;
let repository: string;
let older: Listed;
let newer: Listed;
/** Segments that only the older backup needs. */
const between: string[] = [];

/** Both output streams, and the exit code. */
const ctl = (...args: string[]) =>
  run(
    [
      'sh',
      '-c',
      '"$@" 2>&1; echo "exit $?"',
      '-',
      join(CHECKOUT, 'bin/tenurectl'),
      '-c',
      node.configFile,
      ...args,
    ],
    { deadlineMs: DEADLINE_MS },
  );
const listed = async (): Promise<Listed[]> =>
  JSON.parse(/^\[.*/m.exec(await ctl('backup', 'list', '-f', 'json'))?.[0] ?? '');
const status = async () =>
  ((await node.rest('/api/db/status', { deadlineMs: DEADLINE_MS })).json as ClusterStatus).backup;
const recovery = async () => (await status())?.recovery;
const metrics = async () =>
  (await node.rest('/metrics', { deadlineMs: DEADLINE_MS })).text.replaceAll(
    /scope="demo",name="n1",?/g,
    '',
  );

async function failedVerification(): Promise<string> {
  const output = await ctl('backup', 'verify');
  if (output.includes('exit 0')) await guarantee('bad restore', () => expect.fail(output));
  return output;
}

/** A damaged backup makes its member scan itself, and a damaged member takes no backup until it has passed a scan. */
async function untilSoundAgain(): Promise<void> {
  const { Backup: lastBackup } = (await listed()).at(-1) as Listed;
  const record = () => JSON.parse(readFileSync(`${node.dataDir}.tenure/damage.json`, 'utf8'));
  await waitFor('a scan that passes', DEADLINE_MS, () => {
    const { damage, suspicion, lastBackup: seen } = record();
    return seen === lastBackup && damage === undefined && suspicion === undefined;
  });
}

async function start() {
  await node.start();
  await waitFor('a primary', DEADLINE_MS, async () => (await node.rest('/primary')).status === 200);
  await waitFor('the backup service', DEADLINE_MS, status);
}

/** Returns the segment that has the new rows, once it is archived. */
async function write(): Promise<string> {
  await node.query('INSERT INTO log SELECT generate_series(1, 2000)');
  const [row] = await node.query('SELECT pg_walfile_name(pg_current_wal_insert_lsn()) AS name');
  await flushArchiver(node);
  return row?.name;
}

function archived(segment: string): string {
  const names = readdirSync(repository, { recursive: true }).map(String);
  return join(repository, names.find((name) => name.includes(`/${segment}-`)) ?? segment);
}

/** Returns a function that undoes the change. */
function overwrite(path: string, at: number | string): () => void {
  const before = readFileSync(path);
  const put = (bytes: Buffer) => {
    const file = openSync(path, 'r+');
    writeSync(file, bytes, 0, bytes.length, offset);
    closeSync(file);
  };
  const offset = typeof at === 'number' ? at : before.indexOf(at);
  put(Buffer.from('XXXXXXXX'));
  return () => put(before.subarray(offset, offset + 8));
}

/** Creates a table in the database `shop`, and writes it to disk. Returns its file. */
async function createTable(name: string, key = ''): Promise<string> {
  const client = await node.connect({ database: 'shop' });
  try {
    await client.query(`CREATE TABLE ${name} (item text ${key}) WITH (autovacuum_enabled = off);
      INSERT INTO ${name} SELECT 'item number ' || n FROM generate_series(1000, 3000) n`);
    await client.query(`VACUUM FREEZE ${name}`);
    await client.query('CHECKPOINT');
    return (await client.query(`SELECT pg_relation_filepath('${name}') AS file`)).rows[0].file;
  } finally {
    await client.end();
  }
}

async function setArchiveCommand(command: string | null) {
  const shown = async () => (await node.query('SHOW archive_command'))[0]?.archive_command;
  const before = await shown();
  await node.query(`ALTER SYSTEM SET archive_command = ${command ? `'${command}'` : 'DEFAULT'}`);
  await node.query('SELECT pg_reload_conf()');
  await waitFor('the reload', DEADLINE_MS, async () => (await shown()) !== before);
}

beforeAll(async () => {
  lab = Lab.open();
  repository = join(lab.folder, 'repository');
  const backup = { repository, retention: 9, schedule: { full: 0, incremental: 0, verify: 0 } };
  const initdb = [{ 'wal-segsize': 1 }, 'no-data-checksums'];
  const cluster = await Cluster.create(lab, {
    nodes: 1,
    haproxy: false,
    dcs: {
      ttl: 60,
      retry_timeout: 20,
      postgresql: { parameters: { max_prepared_transactions: 1 } },
    },
    config: { bootstrap: { initdb }, tenure: { backup } },
  });
  node = cluster.node('n1');
  await start();
  await node.query('CREATE TABLE log (n int)');
  await node.query('CREATE DATABASE shop');
  await node.query(UNUSUAL);
  await node.query("BEGIN; LOCK documents; PREPARE TRANSACTION 'it''s pending'");
  expect(await ctl('backup', 'create')).toContain('exit 0');
  between.push(await write(), await write(), await write());
  expect(await ctl('backup', 'create')).toContain('exit 0');
  [older, newer] = (await listed()) as [Listed, Listed];
}, 2 * DEADLINE_MS);
afterAll(() => lab.close());

it('shows the window from the oldest backup to the end of the archive', async () => {
  await expect.poll(recovery, POLL).toMatchObject({
    windows: [{ fromLsn: older['End LSN'] }],
    restorable: true,
    faults: [],
  });
  const from = Date.parse(older.Finished) + 1000;
  const text = `Restore window: ${new Date(from).toISOString().replace('.000', '')} to `;
  expect(await ctl('backup', 'list')).toContain(text);
  await expect.poll(() => ctl('doctor'), POLL).toContain(text);
  expect(await metrics()).toContain(
    `tenure_backup_window_start_timestamp_seconds{} ${from / 1000}`,
  );
});

it('waits for a WAL switch that is as slow as on a busy disk', async () => {
  const change = (sql: string) =>
    node.query(
      `ALTER EVENT TRIGGER forbid DISABLE; ${sql}; ALTER EVENT TRIGGER forbid ENABLE ALWAYS`,
    );
  await change(`ALTER FUNCTION pg_switch_wal RENAME TO fast_switch;
    CREATE FUNCTION pg_catalog.pg_switch_wal() RETURNS pg_lsn LANGUAGE sql
      AS 'SELECT fast_switch() FROM pg_sleep(3)'`);
  const output = await ctl('backup', 'verify');
  await change('DROP FUNCTION pg_switch_wal; ALTER FUNCTION fast_switch RENAME TO pg_switch_wal');
  expect(output).toContain('exit 0');
});

it('finds missing and corrupt files that the newest backup does not need, until they are back', async () => {
  const [corrupt = '', , missing = ''] = between;
  const path = archived(missing);
  const contents = readFileSync(path);
  rmSync(path);
  const undo = [
    overwrite(archived(corrupt), 2000),
    overwrite(join(repository, 'backup/demo', older.Backup, 'bundle/1'), 100_000),
  ];
  const output = await failedVerification();
  expect(output).toContain(`backup ${newer.Backup} restores, but backup ${older.Backup}`);
  // Newer versions of pgBackRest name the bundle.
  expect(output).toMatch(/missing or corrupt: (base\/\d+\/\d+|bundle\/1)/);
  expect(output).toContain(`the archive lacks WAL file ${missing}`);
  expect(output).toContain(`WAL file ${corrupt} in the archive is damaged`);
  expect((await listed()).map(({ State }) => State)).toEqual(['damaged', 'ok']);
  await expect.poll(recovery, POLL).toMatchObject({
    windows: [{ fromLsn: newer['End LSN'] }],
    restorable: true,
  });
  await expect
    .poll(() => ctl('doctor'), POLL)
    .toMatch(/WARNING backup.wal-gap.*Check the repository's storage/s);

  writeFileSync(path, contents);
  for (const repair of undo) repair();
  expect(await ctl('backup', 'verify')).toContain(`Backup ${newer.Backup} verified`);
  await expect
    .poll(recovery, POLL)
    .toMatchObject({ windows: [{ fromLsn: older['End LSN'] }], faults: [] });
});

it('names an archive_command that succeeds without reaching the repository', async () => {
  const cause = 'archive_command succeeds without storing the files in this repository';
  await setArchiveCommand(`cp %p ${lab.path('elsewhere')}/%f`);
  expect(await failedVerification()).toContain(cause);
  expect(await ctl('backup', 'create')).toContain(cause);
  await expect.poll(metrics, POLL).toContain('tenure_backup_restorable{} 0');
  await expect.poll(() => ctl('doctor'), POLL).toContain('ERROR backup.repository-mismatch');
  expect(await ctl('backup', 'list')).toContain(cause);

  await setArchiveCommand(null);
  expect(await ctl('backup', 'create', '--type', 'incr')).toContain('exit 0');
  await expect.poll(recovery, POLL).toMatchObject({
    windows: [{ fromLsn: older['End LSN'] }, { fromLsn: (await listed())[2]?.['End LSN'] }],
    restorable: true,
    faults: [{ kind: 'wal-gap' }],
  });
});

it('finds a broken page and a changed key without data checksums, in a closed database', async () => {
  const broken = await createTable('broken');
  const changed = await createTable('changed', 'PRIMARY KEY');
  const undo = [
    overwrite(join(node.dataDir, broken), 8192 + 10),
    overwrite(join(node.dataDir, changed), 'item number 2000'),
  ];
  await node.query('ALTER DATABASE shop ALLOW_CONNECTIONS false');
  expect(await ctl('backup', 'create', '--type', 'incr')).toContain('exit 0');
  const output = await failedVerification();
  expect(output).toContain(
    `taken on n1, is damaged: ${broken} (public.broken in shop: invalid page in block 1`,
  );
  expect(output).toMatch(/public.changed_pkey in shop: heap tuple .* lacks matching index tuple/);
  expect((await listed()).at(-1)).toMatchObject({ State: 'damaged' });
  for (const repair of undo) repair();
  await node.query('ALTER DATABASE shop ALLOW_CONNECTIONS true');
  await untilSoundAgain();
});

it('names the member and the file of a backup with invalid checksums', async () => {
  await node.stop(DEADLINE_MS);
  await run([join(binDir(), 'pg_checksums'), '--enable', '--no-sync', node.dataDir]);
  await start();
  const file = await createTable('orders');
  const undo = overwrite(join(node.dataDir, file), 'item number 2000');
  expect(await ctl('backup', 'create')).toMatch(
    new RegExp(`invalid page checksum found in file \\S+${file}`),
  );
  undo();
  const text = `taken on n1, is damaged: invalid page checksums in ${file}`;
  expect(await failedVerification()).toContain(text);
  expect(await ctl('backup', 'list')).toContain(text);
  const { Backup: label } = (await listed()).at(-1) as Listed;
  await expect
    .poll(metrics, POLL)
    .toContain(`tenure_backup_damaged_file{backup="${label}",member="n1",file="${file}"} 1`);
  await expect.poll(() => ctl('doctor'), POLL).toContain(text);
});

it('finds an invalid checksum that pgBackRest was told to ignore', async () => {
  node.configure({ tenure: { backup: { options: { 'checksum-page': false } } } });
  node.daemon?.signal('SIGHUP');
  const settings = `${node.dataDir}.tenure/backup/pgbackrest.conf`;
  await expect.poll(() => readFileSync(settings, 'utf8'), POLL).toContain('checksum-page=n');
  // amcheck does not read the free space map.
  const file = `${await createTable('items')}_fsm`;
  overwrite(join(node.dataDir, file), 4000);
  expect(await ctl('backup', 'create')).toContain('exit 0');
  expect(await failedVerification()).toContain(`is damaged: ${file} (invalid checksum in block 0)`);
});
