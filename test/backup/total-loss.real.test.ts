/**
 * A cluster backs up to object storage and is then lost with its etcd. The commands of
 * docs/recovery/hand-written-files.md bring it back. Each test continues where the previous one ended.
 */
import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { parse } from 'yaml';
import { flushArchiver } from '../support/lab/archive.ts';
import { binDir } from '../support/lab/binaries.ts';
import { Etcd } from '../support/lab/etcd.ts';
import { guarantee } from '../support/lab/failures.ts';
import { Lab, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import { Node } from '../support/lab/node.ts';
import { run } from '../support/lab/run.ts';
import { RCLONE, type Repository, startRepository } from './object-storage.ts';

const DEADLINE_MS = 180_000;
const ROWS = 'SELECT * FROM orders ORDER BY id';
const JOBS = 'SELECT active, nodeport FROM cron.job';
const PAGE = readFileSync(join(CHECKOUT, 'docs/recovery/hand-written-files.md'), 'utf8');
const SECTION = PAGE.split(/^#+ /m).find((one) => one.startsWith('After a total loss\n')) ?? '';
vi.setConfig({ testTimeout: 2 * DEADLINE_MS });

let lab: Lab;
let repository: Repository;
let oldEtcd: Etcd;
let source: Node;
let restored: Node;
let rows: unknown[];
let sourceConfig: Record<string, unknown>;
let output: string;
let oldFiles: string[];

const until = <T>(what: string, probe: () => Promise<T>) => waitFor(what, DEADLINE_MS, probe, 250);
const ctl = (node: Node, ...args: string[]) =>
  run([join(CHECKOUT, 'bin/tenurectl'), '-c', node.configFile, ...args], {
    deadlineMs: DEADLINE_MS,
  });
const reportFile = (name: string) => join(`${restored.dataDir}.tenure`, 'restore', name);
const filesOfOldStanza = () =>
  ['archive/main', 'backup/main'].flatMap((path) =>
    readdirSync(join(repository.folder, path), { recursive: true }).map(String).sort(),
  );

async function start(node: Node) {
  await node.start();
  await until(`${node.name} to lead`, async () => (await node.rest('/primary')).status === 200);
}

/** The page's code blocks, with the lab's addresses and paths in place of the examples. */
function blocks(language: string, etcdHosts = ''): string[] {
  const examples = {
    shop: 'main',
    '/etc/tenure/main.yml': restored.configFile,
    '/etc/tenure/secrets': lab.path('secrets'),
    '/var/lib/postgresql/main': restored.dataDir,
    '/var/run/postgresql': restored.folder,
    '10.0.0.21:2379': etcdHosts,
    '10.0.0.11:8008': `127.0.0.1:${restored.restPort}`,
    '10.0.0.11:5432': `127.0.0.1:${restored.postgresPort}`,
    '-p 5432': `-p ${restored.postgresPort}`,
    '10.0.0.0/24': '127.0.0.1/32',
    's3.example.com': 'localhost',
    'change-me': 'my-own',
    // The lab's own sessions use no TLS.
    hostssl: 'host',
  };
  const pattern = new RegExp(`^ {3}\`\`\`${language}\n(.*?)^ {3}\`\`\``, 'gms');
  return [...SECTION.matchAll(pattern)].map(([, block = '']) => {
    let text = block.replace(/^ {3}/gm, '');
    for (const [example, value] of Object.entries(examples)) text = text.replaceAll(example, value);
    expect(text).not.toMatch(/10\.0\.0\.|example\.com/);
    return text;
  });
}

/** Types the page's nth block of commands. The lab starts the daemon in place of systemd. */
async function type(index: number, variables: object = {}): Promise<string> {
  const all = blocks('sh');
  expect(all).toHaveLength(4);
  const exports = all.slice(0, index).flatMap((block) => block.match(/^export .*/gm) ?? []);
  const env = {
    PATH: `${CHECKOUT}/bin:${binDir()}:${process.env.PATH}`,
    PGUSER: 'postgres',
    ...variables,
  };
  let text = '';
  for (const [at, part] of String(all[index])
    .split('sudo systemctl start tenure@main\n')
    .entries()) {
    if (at > 0) await start(restored);
    text += await run(['sh', '-ec', [...exports, part].join('\n')], {
      env,
      deadlineMs: DEADLINE_MS,
    });
  }
  return text;
}

beforeAll(async () => {
  lab = Lab.open();
  repository = await startRepository(lab, lab.path('secrets'));
  oldEtcd = await Etcd.start(lab);
  source = await Node.create(lab, {
    scope: 'main',
    name: 'old',
    etcdHosts: oldEtcd.hosts,
    dcs: {
      ttl: 30,
      retry_timeout: 10,
      synchronous_mode: 'quorum',
      postgresql: { parameters: { shared_preload_libraries: 'pg_cron' } },
    },
    config: {
      bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] },
      postgresql: { parameters: { random_page_cost: 1.25 } },
      tenure: {
        backup: { ...repository.section, schedule: { full: 0, incremental: 0, verify: 0 } },
      },
    },
  });
  restored = await Node.create(lab, { scope: 'main', name: 'db1', etcdHosts: oldEtcd.hosts });
  await start(source);
});
afterAll(() => lab.close());

it(`creates, lists and verifies a backup in ${RCLONE ? 'S3' : 'a directory'}`, async () => {
  const server = (name: string, wrapper: string, port: number, database: string) =>
    `CREATE SERVER ${name} FOREIGN DATA WRAPPER ${wrapper} OPTIONS (host '127.0.0.1', port '${port}', dbname '${database}')`;
  await source.query(`CREATE EXTENSION pg_cron; CREATE EXTENSION postgres_fdw; CREATE EXTENSION dblink;
    CREATE TABLE orders AS SELECT id, md5(id::text) AS item FROM generate_series(1, 1000) id;
    SELECT cron.schedule('purge', '0 0 30 2 *', 'DELETE FROM orders');
    ${server('loop', 'postgres_fdw', source.postgresPort, 'postgres')};
    ${server('link', 'dblink_fdw', source.postgresPort, 'postgres')};
    ${server('billing', 'postgres_fdw', await lab.port(), 'billing')};
    CREATE USER MAPPING FOR postgres SERVER loop;
    CREATE FOREIGN TABLE remote_orders (id int) SERVER loop OPTIONS (table_name 'orders');
    CREATE FUNCTION audit() RETURNS text LANGUAGE sql AS $$SELECT dblink_exec('link', 'SELECT')$$;
    CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql
      AS $$BEGIN ASSERT current_setting('cluster_name') = 'main', 'fired during the restore'; END$$;
    CREATE EVENT TRIGGER audit ON ddl_command_start EXECUTE FUNCTION refuse();
    ALTER EVENT TRIGGER audit ENABLE ALWAYS`);
  await ctl(
    source,
    ...['edit-config', '--force', '-p', 'work_mem=12MB', '-p', 'max_connections=77'],
    ...['-s', 'postgresql.callbacks.on_reload=/bin/true', '-s', 'slots.feed.type=physical'],
  );
  await until('the new settings', async () =>
    readFileSync(join(source.dataDir, 'patroni.dynamic.json'), 'utf8').includes('12MB'),
  );
  sourceConfig = parse(await ctl(source, 'show-config'));
  await ctl(source, 'backup', 'create');
  await source.query("INSERT INTO orders VALUES (1001, 'after the backup')");
  await flushArchiver(source);
  rows = await source.query(ROWS);
  const listed = JSON.parse(await ctl(source, 'backup', 'list', '-f', 'json'));
  expect(listed).toMatchObject([{ Type: 'full' }]);
  expect(await ctl(source, 'backup', 'verify')).toContain(listed[0].Backup);
});

it('comes back with its rows and its dynamic configuration when only the repository is left', async () => {
  await source.killEverything();
  await oldEtcd.member(0).process?.end('SIGKILL', 10_000);
  for (const path of [source.folder, lab.path('etcd')]) rmSync(path, { recursive: true });
  const etcd = await Etcd.start(lab);
  oldFiles = filesOfOldStanza();

  restored.config = parse(String(blocks('yaml', etcd.hosts)[0]));
  restored.configure({
    postgresql: { bin_dir: binDir(), pgpass: join(restored.folder, 'pgpass') },
    tenure: { backup: repository.section },
  });
  await expect(
    ctl(restored, 'backup', 'restore', '--from', 'main', '--time', 'Mon Jan  1 01:00:00 CET 2001'),
  ).rejects.toThrow('restoring main to 2001-01-01T01:00:00+01:00 (2001-01-01 00:00:00 UTC)');
  output = await type(0, { PGBACKREST_MISTYPED: 'y' });
  const shown = await type(1);

  await guarantee('bad restore', async () => {
    expect(rows).toHaveLength(1001);
    expect(await restored.query(ROWS)).toEqual(rows);
  });
  expect(
    await restored.query(
      "SELECT current_setting('work_mem') AS work_mem, current_setting('max_connections') AS connections",
    ),
  ).toEqual([{ work_mem: '12MB', connections: '77' }]);
  expect(shown).toContain('work_mem: 12MB');
  const { slots: _slots, postgresql, ...rest } = sourceConfig;
  expect(parse(await ctl(restored, 'show-config'))).toEqual({
    ...rest,
    postgresql: { ...(postgresql as object), callbacks: undefined },
  });
});

it('prints and keeps what did not come back', () => {
  const report = readFileSync(reportFile('report.txt'), 'utf8');
  expect(output).toContain(report);
  expect(report.split('\n')).toEqual(
    expect.arrayContaining(
      [
        'Left out of the dynamic configuration: postgresql.callbacks',
        'Left out of the dynamic configuration: slots',
        "Warning: pgbackrest restore: environment contains invalid option 'mistyped'",
        'The source had random_page_cost = "1.25"; the new member does not set it.',
        "The new pg_hba.conf lacks 3 of the source's rules",
        'pg_cron job 1 (purge) in database postgres is disabled',
        'Foreign server "loop" in database postgres is disabled',
        'Foreign server "link" in database postgres is disabled',
        'Foreign server "billing" in database postgres is unchanged',
        'The function public.audit() in database postgres is unchanged: it calls dblink',
      ].map((line) => expect.stringContaining(line)),
    ),
  );
  expect(report).not.toMatch(/cannot start|restart_after_crash|The server /);
  expect(statSync(reportFile('source-postgresql.conf')).mode & 0o777).toBe(0o600);
});

it("has no job or foreign server that reaches the source's address", async () => {
  expect(await restored.query(JOBS)).toEqual([{ active: false, nodeport: source.postgresPort }]);
  expect(await restored.query('SELECT evtenabled FROM pg_event_trigger')).toEqual([
    { evtenabled: 'A' },
  ]);
  await expect(restored.query('DELETE FROM remote_orders')).rejects.toMatchObject({
    detail: expect.stringContaining('/disabled-by-tenure'),
  });
});

it('gets them back from the kept files, and backs up to the new stanza only', async () => {
  await type(2);
  expect(await restored.query(JOBS)).toEqual([{ active: true, nodeport: restored.postgresPort }]);
  expect(
    await restored.query("SELECT srvoptions FROM pg_foreign_server WHERE srvname = 'loop'"),
  ).toEqual([{ srvoptions: [`port=${source.postgresPort}`, 'dbname=postgres', 'host=127.0.0.1'] }]);
  expect(parse(await ctl(restored, 'show-config'))).toEqual(sourceConfig);
  await waitFor('the first backup', DEADLINE_MS, async () => / full /.test(await type(3)), 2000);
  expect(filesOfOldStanza()).toEqual(oldFiles);
});
