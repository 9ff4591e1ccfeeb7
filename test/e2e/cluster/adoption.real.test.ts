/** Follows "Adopting a server by hand" in docs/guide/deployment.md on a cluster made by Debian's pg_createcluster. */
import { appendFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { CHECKOUT, Cluster, guarantee, Lab, type Node, TENURE } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';

const GUIDE = readFileSync(join(CHECKOUT, 'docs/guide/deployment.md'), 'utf8');
const SOON = { timeout: 90_000, interval: 300 };
const QUOTED_RULE = 'host "sales  #2" all 127.0.0.1/32 reject';
/** The base file sets work_mem, and conf.d puts it back to PostgreSQL's default. */
const CONF_D = {
  work_mem: '4MB',
  max_connections: '42',
  hot_standby_feedback: 'on',
  'app.tenant': 'shop',
  statement_timeout: '1h',
};

// Closed late, so that a failure can still print their logs.
const labs: Lab[] = [];
afterAll(() => Promise.all(labs.map((lab) => lab.close())));

const rootOf = (node: Node): string => join(node.folder, 'etc/postgresql');

/** With peer authentication, because Debian's superuser has no password. */
async function psql(node: Node, input: string): Promise<string> {
  const target = ['-h', node.folder, '-p', String(node.postgresPort), '-d', 'postgres'];
  return (await run(['psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', ...target], { input })).trim();
}

function debian(node: Node, ...command: string[]): Promise<string> {
  return run(command, {
    cwd: node.folder,
    env: { PG_CLUSTER_CONF_ROOT: rootOf(node), LC_ALL: 'C' },
  });
}

async function startStandalone(
  node: Node,
  version: string,
  settings: readonly string[],
): Promise<void> {
  const places = ['-d', node.dataDir, '-s', node.folder, '-l', join(node.folder, 'postgres.log')];
  const options = [
    'work_mem=9MB',
    ...settings,
    'ssl=off',
    `external_pid_file=${node.folder}/pid`,
  ].flatMap((one) => ['-o', one]);
  await debian(
    node,
    'pg_createcluster',
    version,
    'main',
    '-p',
    String(node.postgresPort),
    ...places,
    ...options,
    '--',
    '--no-sync',
  );
  const folder = join(rootOf(node), version, 'main');
  const lines = Object.entries(CONF_D).map(([name, value]) => `${name} = '${value}'\n`);
  writeFileSync(join(folder, 'conf.d/tuning.conf'), lines.join(''));
  appendFileSync(join(folder, 'pg_hba.conf'), `${QUOTED_RULE} # closed\n`);
  await debian(node, 'pg_ctlcluster', '--skip-systemctl-redirect', version, 'main', 'start');
  await psql(node, "CREATE TABLE t AS SELECT 1; ALTER SYSTEM SET temp_buffers = '9MB'");
}

/** The generated file, with only the addresses and paths changed. */
function useConfig(node: Node, generated: string, version: string): void {
  const { name, restapi, etcd3 } = node.config;
  const address = `127.0.0.1:${node.postgresPort}`;
  node.config = parse(generated, { version: '1.1' });
  const postgresql = {
    listen: address,
    connect_address: address,
    data_dir: node.dataDir,
    config_dir: join(rootOf(node), version, 'main'),
    pgpass: join(node.folder, 'pgpass'),
    parameters: { unix_socket_directories: node.folder },
  };
  node.configure({ name, restapi, etcd3, postgresql });
}

async function expectOwnSettings(node: Node): Promise<void> {
  const expected = { ...CONF_D, temp_buffers: '9MB', wal_log_hints: 'on' };
  const sql = Object.keys(expected).map((name) => `SELECT current_setting('${name}', true);`);
  expect((await psql(node, sql.join(''))).split('\n')).toEqual(Object.values(expected));
  expect(readFileSync(await psql(node, 'SHOW hba_file'), 'utf8')).toContain(QUOTED_RULE);
}

async function prepare(
  nodes: number,
  restart: 'before' | 'later',
  settings: readonly string[] = [],
) {
  const lab = Lab.open();
  labs.push(lab);
  const cluster = await Cluster.create(lab, { nodes, haproxy: false });
  const first = cluster.node('n1');
  const version =
    readdirSync('/usr/lib/postgresql')
      .filter((one) => existsSync(`/usr/lib/postgresql/${one}/bin/postgres`))
      .sort()
      .at(-1) ?? '';
  lab.path('n1', 'etc/postgresql');
  await startStandalone(first, version, settings);
  await psql(first, /<<'SQL'\n(.*?)\nSQL/s.exec(GUIDE)?.[1] ?? '');
  if (restart === 'before') {
    const control = ['pg_ctlcluster', '--skip-systemctl-redirect', version, 'main'];
    const options = `-c listen_addresses=127.0.0.1 -c cluster_name=${version}-main -c wal_log_hints=on`;
    await debian(first, ...control, 'stop');
    await debian(first, ...control, 'start', '-o', options);
  }
  const dsn = `host=${first.folder} port=${first.postgresPort} user=${userInfo().username}`;
  const generated = await run([...TENURE, '--generate-config', '--dsn', dsn]);
  for (const node of cluster.nodes) useConfig(node, generated, version);
  const { replication, rewind } = parse(generated).postgresql.authentication;
  for (const { username, password } of [replication, rewind])
    await psql(first, `ALTER ROLE ${username} PASSWORD '${password}'`);
  const ctl = (command: string, ...words: string[]): Promise<string> =>
    run([
      join(CHECKOUT, 'bin/tenurectl'),
      '-c',
      first.configFile,
      command,
      `${version}-main`,
      ...words,
      '--force',
    ]);
  return { cluster, first, version, ctl };
}

it('adopts a running server, which needs one restart', async () => {
  const { cluster, first, ctl } = await prepare(1, 'later', [
    'wal_level=minimal',
    'max_wal_senders=0',
  ]);
  const postmaster = first.postmaster();
  await first.start();
  await cluster.waitForPrimary();
  const status = async (): Promise<unknown> => (await first.rest('/patroni')).json;
  await expect.poll(status, SOON).toMatchObject({ pending_restart: true });
  expect(first.postmaster()).toEqual(postmaster);
  await guarantee('no recovery', () => ctl('restart', '--pending'));
  await expect.poll(status, SOON).not.toHaveProperty('pending_restart');
  await expectOwnSettings(first);
});

it("takes a server over from Debian's tools, then adds and removes a replica", async () => {
  const { cluster, first, version, ctl } = await prepare(2, 'before');
  const second = cluster.node('n2');
  expect(
    await run([join(CHECKOUT, 'bin/tenurectl'), '-c', first.configFile, 'list']),
  ).not.toContain('n1');
  const postmaster = first.postmaster();
  await first.start();
  await cluster.waitForPrimary();
  await second.start();
  await cluster.healthy();
  for (const node of cluster.nodes) await expectOwnSettings(node);
  expect(first.postmaster()).toEqual(postmaster);
  expect((await first.rest('/patroni', { deadlineMs: 30_000 })).json).not.toHaveProperty(
    'pending_restart',
  );
  expect(readFileSync(join(rootOf(second), version, 'main/start.conf'), 'utf8')).toMatch(
    /^manual$/m,
  );

  await ctl('edit-config', '-s', 'synchronous_mode=on');
  const sync = async (): Promise<unknown> =>
    JSON.parse((await cluster.etcd.get(`/service/${version}-main/sync`))?.value ?? '{}')
      .sync_standby;
  for (const candidate of [second, first]) {
    await expect.poll(sync, SOON).toBe(candidate.name);
    await ctl('switchover', '--candidate', candidate.name);
    expect((await cluster.healthy()).name).toBe(candidate.name);
    await guarantee('lost commit', () => psql(candidate, 'INSERT INTO t VALUES (1)'));
  }

  await second.stop(90_000);
  await expect.poll(sync, SOON).toBeNull();
  const slots = (): Promise<string> => psql(first, 'SELECT slot_name FROM pg_replication_slots');
  expect(await slots()).toBe('n2');
  await run([
    join(CHECKOUT, 'bin/tenurectl'),
    '-c',
    first.configFile,
    'member',
    'remove',
    'n2',
    '--force',
  ]);
  await expect.poll(slots, SOON).toBe('');
  await guarantee('lost commit', async () =>
    expect(await psql(first, 'INSERT INTO t VALUES (1); SELECT count(*) FROM t')).toBe('4'),
  );
}, 400_000);
