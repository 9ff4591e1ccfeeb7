/**
 * One container that is a whole machine, on a bind mount: a major upgrade with images, a read-only root, its health,
 * runit's commands and a restore. Each test builds on the previous one.
 */
import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, afterEach, expect, it, vi } from 'vitest';
import { serviceCommand } from '../../../src/base/system-commands.ts';
import { printStepTimes } from './cluster-checks.ts';
import { told } from './composed.ts';

vi.mock('../../../src/base/container.ts', () => ({ isContainerMachine: () => true }));

const name = `tenure-machine-${process.pid}`;
const folder = mkdtempSync(join(tmpdir(), name));
const UNITS = [
  'tenure-etcd',
  'tenure-machine',
  'tenure@main',
  'tenure-haproxy',
  'tenure-pgbouncer',
];
const BACKUPS = '/var/lib/pgbackrest';
const OWN = '--address 127.0.0.1 --memory 512MB --port-offset 10';
const INIT = `init --scope shop --pgbouncer --backup-repository ${BACKUPS} ${OWN}`;
const ONLY_17 = told('TENURE_IMAGE');
const BOTH_VERSIONS = told('TENURE_TEST_TWO_VERSIONS');
const POLL = { timeout: 90_000, interval: 500 };
const READ_ONLY = ['--read-only', '--cap-drop=ALL'].concat(
  ['/var/local/tenure', '/run/postgresql', '/tmp'].map((path) => `--tmpfs=${path}:uid=999`),
);

const docker = async (...words: string[]) => (await execa('docker', words, { all: true })).all;
const exec = (command: string) => docker('exec', name, 'timeout', '150', 'bash', '-ec', command);
const create = (...words: string[]) =>
  docker(
    'run',
    '--name',
    name,
    '-h',
    'db1',
    '--network=none',
    '-v',
    `${name}:${BACKUPS}`,
    ...words,
  );
const run = (image: string, ...flags: string[]) =>
  create(
    ...['-v', `${folder}/data:/var/lib/postgresql`, ...flags],
    ...['-e', 'POSTGRES_USER=shop', '-e', 'POSTGRES_PASSWORD=secret', image, ...INIT.split(' ')],
  );
const psql = (sql: string, port = 5010) =>
  exec(`psql postgresql://shop:secret@127.0.0.1:${port} -Atqc "${sql}"`);
const pidOf = (unit: string) => exec(`cat $SVDIR/${unit}/supervise/pid`);

async function recreate(image: string, ...flags: string[]): Promise<void> {
  await docker('stop', '-t', '60', name);
  await docker('rm', name);
  await run(image, '-d', ...flags);
}

async function servesOrders(version: number): Promise<void> {
  await exec('tenure-health --wait');
  const sql = "SELECT current_setting('server_version_num')::int / 10000, id FROM orders";
  expect(await psql(sql)).toBe(`${version}|7`);
}

printStepTimes();
afterEach(async ({ task }) => {
  if (task.result?.state === 'fail')
    process.stderr.write(`${await docker('logs', '--tail', '60', name)}\n`);
});
afterAll(async () => {
  await docker('rm', '-fv', name);
  await docker('volume', 'rm', name);
  const asRoot = ['run', '--rm', '--network=none', '--user=root', '-v', `${folder}:/folder`];
  await docker(...asRoot, ONLY_17, 'rm', '-rf', '/folder/data');
  rmdirSync(folder);
});

it('sets up a bind mount that belongs to root, with POSTGRES_USER', async () => {
  await expect(run(BOTH_VERSIONS, '--rm')).rejects.toThrow('once with --user root');
  await run(BOTH_VERSIONS, '-d', '--user=root');
  await exec('tenure-health --wait');
  for (const port of [5010, 6442])
    expect(await psql("SELECT current_database(), current_setting('is_superuser')", port)).toBe(
      'shop|on',
    );
  await psql('CREATE TABLE orders AS SELECT 7 AS id');
});

it('says that an image lacks the version of the data', async () => {
  await recreate(ONLY_17);
  await expect.poll(() => docker('logs', name), POLL).toContain('this image lacks PostgreSQL 15');
  await recreate(BOTH_VERSIONS, '--cap-drop=ALL');
  await servesOrders(15);
});

it('warns of a backup directory outside the volumes', async () => {
  const command = 'echo n | tenurectl edit-config -s tenure.backup.repository=/var/tmp || true';
  expect(await exec(command)).toContain('/var/tmp would be deleted with the container');
});

it('starts although an option differs from the machine, and names it', async () => {
  await docker('stop', '-t', '60', name);
  await docker('rm', name);
  const volume = `${folder}/data:/var/lib/postgresql`;
  await create('-d', '-v', volume, BOTH_VERSIONS, ...INIT.split(' '), '--zone', 'b');
  await servesOrders(15);
  await expect
    .poll(() => docker('logs', name), POLL)
    .toMatch(/^Warning: .*--zone \(it has none, not b\)/m);
  expect(await exec(`tenurectl ${INIT}`)).toContain('Nothing was changed.');
  expect(await docker('logs', name)).not.toContain('tenure1.');
});

it('upgrades PostgreSQL, with a restart of the container before --finish', async () => {
  await exec('tenurectl upgrade --to 17 --force');
  const backedUp = `grep -l 'db-version="17"' ${BACKUPS}/backup/*/*F/backup.manifest`;
  await vi.waitFor(() => exec(backedUp), POLL);
  await docker('restart', '-t', '60', name);
  await servesOrders(17);
  await exec('tenurectl upgrade --finish --force');
});

it('runs on an image without the old version, with a read-only root', async () => {
  await recreate(ONLY_17, ...READ_ONLY);
  await servesOrders(17);
  expect(await exec("psql -h /run/postgresql -p 5442 -U shop -Atc 'SELECT user'")).toBe('shop');
});

it('imports a database', async () => {
  await exec(
    `initdb -N -D /tmp/source; pg_ctl -D /tmp/source -o '-p 5544' -l /tmp/source.log start
     psql -h 127.0.0.1 -p 5544 -c 'CREATE TABLE notes AS SELECT 8 AS id'
     tenurectl import postgresql://postgres@127.0.0.1:5544/postgres --dbname notes; pg_ctl -D /tmp/source stop`,
  );
  expect(await exec("psql -h /run/postgresql -p 5442 notes -Atc 'TABLE notes'")).toBe('8');
});

it('notifies a webhook', async () => {
  const receiver = `http.createServer((request, response) => request
    .on('data', (data) => fs.appendFileSync('/tmp/received', data))
    .on('end', () => response.end())).listen(9000, '127.0.0.1')`;
  const url = 'http://127.0.0.1:9000/';
  // The receiver ends with the container.
  await docker('exec', '-d', name, 'node', '-e', receiver);
  await vi.waitFor(() => exec(`curl -sS ${url}`), POLL);
  expect(await exec(`echo ${url} | tenurectl secret set notify-webhook`)).toContain(
    'with: tenurectl notify test',
  );
  expect(await exec('tenurectl notify test')).toContain('Each receiver accepted the test');
  expect(await exec('cat /tmp/received')).toContain('"event":"test"');
  await exec('tenurectl secret remove notify-webhook');
});

it.each([
  ['tenure-haproxy', 'HAProxy does not serve on port 5010'],
  ['tenure-pgbouncer', 'PgBouncer does not serve on port 6442'],
  ['tenure-machine', 'no answer from https://127.0.0.1:8019'],
])('is unhealthy while %s hangs', async (unit, problem) => {
  await exec(`kill -STOP -- -${await pidOf(unit)}`);
  const answer = await exec('tenure-health').catch(String);
  await exec(serviceCommand('kill -s CONT', unit));
  expect(answer).toContain(problem);
  await exec('tenure-health --wait 30');
});

it("puts the services' output into a report, without query text", async () => {
  await exec(
    "! psql -h /run/postgresql -p 5442 -U shop -c 'planted_statement'; tenurectl --strict report -o /tmp/r.tar.gz",
  );
  expect(await docker('logs', name)).toContain('planted_statement');
  const logs = await exec("tar -xzOf /tmp/r.tar.gz --wildcards '*/logs/*'");
  expect(logs).toContain('database system is ready');
  expect(logs).toContain('PgBouncer');
  expect(logs).not.toContain('planted_statement');
});

it('logs nothing for a health check', async () => {
  const logins = async () =>
    (await docker('logs', name)).match(/rewinder|tenure_pgbouncer|SSL/g)?.length;
  const before = await logins();
  await exec('for _ in {1..20}; do tenure-health; done');
  expect((await logins()) ?? 0).toBeLessThan((before ?? 0) + 20);
});

it.each(UNITS)('stops and starts %s with the printed commands', async (unit) => {
  await exec(serviceCommand('stop', unit));
  await expect(exec('tenure-health --wait 1')).rejects.toThrow(`after 1 s: ${unit} does not run`);
  await exec(serviceCommand('start', unit));
  await exec('tenure-health --wait');
});

it.each([
  ['tenure-pgbouncer', serviceCommand('restart', 'tenure-pgbouncer')],
  ['tenure-etcd', 'tenurectl restart --rolling --force'],
])('restarts %s with %s', async (unit, command) => {
  const before = await pidOf(unit);
  await exec(command);
  await exec('tenure-health --wait');
  expect(await pidOf(unit)).not.toBe(before);
});

it.each([
  ['tenure-haproxy', /^tenure-haproxy: .*Reloading/m],
  ['tenure-pgbouncer', /^tenure-pgbouncer: .*SIGHUP/m],
  ['tenure@main', /^tenure@main: .*reload/im],
])('reloads %s', async (unit, line) => {
  const [before, since] = [await pidOf(unit), new Date().toISOString()];
  await exec(serviceCommand('reload', unit));
  await expect
    .poll(() => docker('logs', '--since', since, name), { timeout: 20_000 })
    .toMatch(line);
  expect(await pidOf(unit)).toBe(before);
});

it('names the new programs when it leaves', async () => {
  expect(await exec('tenurectl leave --force')).toContain('  /usr/lib/postgresql/17/bin/pg_ctl');
});

it('founds no second cluster after the loss of its volume, also in a new container', async () => {
  const asRoot = ['run', '--rm', '--network=none', '--user=root', '-v', `${folder}:/folder`];
  const refusal = async () => {
    await expect
      .poll(() => docker('inspect', '-f', '{{.State.Running}}', name), POLL)
      .toBe('false');
    return await docker('logs', '--tail', '5', name);
  };
  // A read-only container keeps no file of its own.
  await recreate(ONLY_17);
  await expect.poll(() => docker('logs', name), POLL).toContain('tenure: ');
  await docker('stop', '-t', '60', name);
  await docker(...asRoot, ONLY_17, 'find', '/folder/data', '-mindepth', '1', '-delete');
  await docker('start', name);
  expect(await refusal()).toContain('this container ran db1 of cluster shop');
  await recreate(ONLY_17);
  expect(await refusal()).toContain('a container with this volume ran db1 of cluster shop');
});

it('is restored from its backups alone, with their version', async () => {
  await docker('rm', '-f', name);
  const command = `init --restore-from ${BACKUPS} --force ${OWN}`;
  await create('-d', '--cap-drop=ALL', BOTH_VERSIONS, ...command.split(' '));
  await servesOrders(17);
});

it('reports a tablespace outside the volumes', async () => {
  const doctor = () => exec('tenurectl doctor || true');
  expect(await doctor()).not.toContain('disk.ephemeral');
  await exec('mkdir /var/tmp/space');
  await psql("CREATE TABLESPACE space LOCATION '/var/tmp/space'");
  await expect.poll(doctor, POLL).toContain('disk.ephemeral');
});

it('stops waiting for a daemon that cannot start', async () => {
  await exec("echo '[' >> /etc/tenure/main.yml; rm shop.tenure/last-good.json");
  await docker('restart', '-t', '60', name);
  await expect(exec('tenure-health --wait')).rejects.toThrow('tenure@main fails at each start');
});
