/** `init --restore-from`. In each group, a test continues where the previous one ended. */
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { overlay } from '../../../src/config/merge.ts';
import { RCLONE } from '../../backup/object-storage.ts';
import { flushArchiver } from '../../support/lab/archive.ts';
import { guarantee } from '../../support/lab/failures.ts';
import { CHECKOUT, Etcd, Lab, query, waitFor } from '../../support/lab/index.ts';
import { Node } from '../../support/lab/node.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';
import { OFFSET, PORTS, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';
import { archiveAll, BUCKET, NO_SCHEDULE, startStorage } from '../storage.ts';
import { expectUnchanged } from './repeated.ts';

vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });
const INIT = ['init', '--port-offset', String(OFFSET)];
const ROWS = 'SELECT id FROM orders ORDER BY id';

const listing = (folder: string) =>
  readdirSync(folder, { recursive: true })
    .map((name) => `${name} ${statSync(join(folder, String(name))).mtimeMs}`)
    .sort();
const configOf = async (machine: TestMachine) => parse(succeeded(await machine.ctl('show-config')));
const expectRows = (machine: TestMachine, rows: number[], port?: number) =>
  guarantee('bad restore', async () => expect(await machine.values(ROWS, port)).toEqual(rows));

describe('a cluster of init with backups in S3', needs(Boolean(RCLONE), 'rclone'), () => {
  let lab: Lab;
  let machine: (name: string) => TestMachine;
  let storage: Awaited<ReturnType<typeof startStorage>>;
  let db1: TestMachine;
  let restore: string[];
  let time: string;
  let config: Record<string, unknown>;
  let oldFiles: string[];
  let token: string;
  const oldStanza = () =>
    ['archive', 'backup'].flatMap((one) => listing(join(storage.folder, one, 'shop')));

  beforeAll(async () => {
    lab = Lab.open();
    machine = siteIn(lab);
    storage = await startStorage(lab);
    restore = [...INIT, '--restore-from', BUCKET, ...storage.flags];
    const old = machine('old');
    await old.setUp(
      ...INIT,
      '--scope',
      'shop',
      '--pgbouncer',
      '--backup-repository',
      BUCKET,
      ...storage.flags,
    );
    await old.edit(...NO_SCHEDULE);
    await old.values('CREATE TABLE orders AS SELECT 1 AS id');
    await old.values(
      "CREATE SUBSCRIPTION feed CONNECTION 'host=/nonexistent' PUBLICATION feed WITH (connect = false)",
    );
    await old.values('ALTER SUBSCRIPTION feed ENABLE');
    succeeded(await old.ctl('backup', 'create', '--type', 'incr'));
    const recordedAt = () => statSync(join(storage.folder, 'backup/shop/backup.info.copy')).mtimeMs;
    const before = recordedAt();
    await old.edit('-p', 'work_mem=12MB', '-s', 'slots.feed.type=physical');
    await waitFor('the settings in the repository', 60_000, () => recordedAt() > before);
    config = await configOf(old);
    await old.values('INSERT INTO orders VALUES (2)');
    time = String(await old.values('SELECT now()::text'));
    await old.values('INSERT INTO orders VALUES (3)');
    await archiveAll(old);
    await old.powerOff();
    rmSync(old.layout.root, { recursive: true });
    oldFiles = oldStanza();
    db1 = machine('db1');
  });
  afterAll(() => lab.close());

  it('changes nothing in a plain init, in a dry run, and without the name', async () => {
    const plain = await db1.run(
      ...INIT,
      '--scope',
      'shop',
      '--backup-repository',
      BUCKET,
      ...storage.flags,
      ...db1.identity,
    );
    expect(plain.text).toContain(`run tenurectl init --restore-from ${BUCKET}`);
    expect(succeeded(await db1.run(...restore, ...db1.identity, '--dry-run'))).toContain(
      'new stanza shop-2',
    );
    expect((await db1.run(...restore, ...db1.identity)).text).toMatch(
      /What will be lost.*Type the cluster's name.*Aborted/s,
    );
    expect(readdirSync(db1.layout.root)).toEqual([]);
  });

  it('continues after kills, with the rows and the latest settings', async () => {
    const command = [
      join(CHECKOUT, 'bin/tenurectl'),
      ...restore,
      ...db1.identity,
      '--force',
      '--root',
      db1.layout.root,
    ];
    const copy = join(db1.layout.databases, 'shop/unfinished-restore/data');
    for (const [index, file] of [
      `${copy}/base/1/1259`,
      `${copy}/postmaster.pid`,
      db1.layout.key,
    ].entries()) {
      const running = await lab.spawn(command, { name: `killed-${index}`, cwd: db1.layout.root });
      await waitFor(file, 120_000, () => existsSync(file) || !running.isAlive(), 5);
      await db1.powerOff();
      expect(running.tail()).not.toContain('Error');
      if (index === 0)
        expect((await db1.run(...INIT, '--scope', 'shop', ...db1.identity)).text).toContain(
          'was interrupted',
        );
    }
    token = tokenIn(await db1.setUp(...restore));
    await expectUnchanged(db1, ...restore);
    await expectRows(db1, [1, 2, 3], PORTS.pgbouncer);
    expect(await configOf(db1)).toEqual(
      overlay(config, { tenure: { backup: { stanza: 'shop-2' } } }),
    );
  });

  it('admits a machine, and takes a backup that verifies into the new stanza', async () => {
    const db2 = machine('db2');
    await db2.join(db1, token);
    await expectRows(db2, [1, 2, 3]);
    succeeded(await db1.ctl('backup', 'create'));
    succeeded(await db1.ctl('backup', 'verify'));
    for (const one of [db1, db2]) await one.powerOff();
    expect(oldStanza()).toEqual(oldFiles);
  });

  it('lists the stanzas, and makes a copy of an earlier time that leaves its source alone', async () => {
    const copy = machine('copy');
    const before = listing(storage.folder);
    const several = await copy.run(...restore, '--scope', 'shop', ...copy.identity);
    expect(several.text).toMatch(
      /\| shop +\| shop .*\| shop-2 +\| shop .*choose one with --stanza/s,
    );
    await copy.setUp(...restore, '--stanza', 'shop', '--scope', 'test', '--time', time, '--force');
    await expectRows(copy, [1, 2]);
    const sql =
      "SELECT current_setting('archive_mode'), subenabled, subslotname FROM pg_subscription";
    expect(await copy.values(sql)).toEqual(['off', false, null]);
    expect((await configOf(copy)).slots).toBeUndefined();
    expect(existsSync(copy.layout.secrets)).toBe(false);
    expect(listing(storage.folder)).toEqual(before);
  });
});

describe('a hand-written cluster with another superuser and an extension that is missing here', () => {
  let lab: Lab;
  let db1: TestMachine;
  let restore: string[];
  let dropRecord: () => Promise<unknown>;

  beforeAll(async () => {
    lab = Lab.open();
    db1 = siteIn(lab)('db1');
    const repository = lab.path('backups');
    restore = [...INIT, '--restore-from', repository, '--force'];
    const backup = { repository, schedule: { full: 0, incremental: 0, verify: 0 } };
    const old = await Node.create(lab, {
      scope: 'main',
      name: 'old',
      etcdHosts: (await Etcd.start(lab)).hosts,
      dcs: { ttl: 30, retry_timeout: 10, tenure: { backup } },
      config: { postgresql: { parameters: { random_page_cost: 1.25 } } },
    });
    await old.start();
    await waitFor(
      'the primary',
      120_000,
      async () => (await old.rest('/primary')).status === 200,
      250,
    );
    await old.query(`CREATE TABLESPACE other LOCATION '${lab.path('tablespace')}'`);
    await old.query(`CREATE TABLE orders TABLESPACE other AS SELECT 1 AS id; CREATE EXTENSION hstore;
      UPDATE pg_extension SET extname = 'absent' WHERE extname = 'hstore'`);
    // The index gets the German order, in which ä comes before z, and the collation then becomes Swedish.
    await old.query(`CREATE COLLATION changing (provider = icu, locale = 'de');
      CREATE TABLE words (word text COLLATE changing PRIMARY KEY); INSERT INTO words VALUES ('a'), ('ä'), ('z');
      UPDATE pg_collation SET collversion = '1.0', colliculocale = 'sv' WHERE collname = 'changing'`);
    await old.query("ALTER SYSTEM SET ssl_cert_file = '/nonexistent/server.crt'");
    const label = /\d{8}-\d{6}F/.exec(
      succeeded(await db1.tenurectl(['-c', old.configFile, 'backup', 'create'])),
    )?.[0];
    await flushArchiver(old);
    const [row] =
      await old.query(`WITH renamed AS (UPDATE pg_authid SET rolname = 'admin' WHERE oid = 10)
      SELECT pg_walfile_name(pg_current_wal_insert_lsn() + 1) AS file`);
    await query(
      { host: old.address, port: old.postgresPort, user: 'admin' },
      'SELECT pg_switch_wal()',
    );
    await waitFor('the archive', 60_000, () =>
      existsSync(join(old.dataDir, `pg_wal/archive_status/${row?.file}.done`)),
    );
    await old.killEverything();
    const own = [`--config=${old.dataDir}.tenure/backup/pgbackrest.conf`, '--stanza=main'];
    dropRecord = () =>
      run(['pgbackrest', ...own, 'annotate', `--set=${label}`, '--annotation=tenure-cluster='], {
        deadlineMs: 60_000,
      });
  });
  afterAll(() => lab.close());

  it('names the extension before it changes anything', async () => {
    expect((await db1.run(...restore, ...db1.identity)).text).toContain(
      'the extension absent (in postgres) is not installed',
    );
    expect(readdirSync(db1.layout.root)).toEqual([]);
  });

  it('restores a backup without the record, as earlier releases made them', async () => {
    await dropRecord();
    expect((await db1.run(...restore, ...db1.identity)).text).toMatch(
      /ICU sv is 1\.0 in the backup.*the extension absent.*The restored data are kept/s,
    );
    await db1.setUp(...restore, '--skip-extension-check');
    await expectRows(db1, [1], PORTS.primary);
    const inOrder = `SELECT string_agg(word, '') FROM (SELECT word FROM words ORDER BY word LIMIT 3) w
      UNION ALL SELECT collversion FROM pg_collation WHERE collname = 'changing' AND collversion <> pg_collation_actual_version(oid)`;
    expect(await db1.values(inOrder)).toEqual(['azä']);
    expect((await configOf(db1)).postgresql.parameters.random_page_cost).toBe('1.25');
    expect(readFileSync(join(db1.layout.lib, 'init.json'), 'utf8')).not.toContain('passwords');
  });
});
