/** One container that is a whole machine, with a read-only root and a bind mount: its health, and runit's commands. */
import { mkdtempSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, expect, it, vi } from 'vitest';
import { serviceCommand } from '../../../src/base/system-commands.ts';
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
const INIT = 'init --scope shop --address 127.0.0.1 --memory 512MB --pgbouncer --port-offset 10';
const READ_ONLY = ['--read-only', '--cap-drop=ALL'].concat(
  ['/var/local/tenure', '/run/postgresql', '/tmp'].map((path) => `--tmpfs=${path}:uid=999`),
);

const docker = async (...words: string[]) => (await execa('docker', words, { all: true })).all;
const exec = (command: string) => docker('exec', name, 'timeout', '200', 'bash', '-ec', command);
const run = (...flags: string[]) =>
  docker(
    ...[
      'run',
      '--name',
      name,
      '-h',
      'db1',
      '--network=none',
      '-v',
      `${folder}/data:/var/lib/postgresql`,
    ],
    ...['-e', 'POSTGRES_USER=shop', '-e', 'POSTGRES_PASSWORD=secret', ...flags],
    ...[told('TENURE_IMAGE'), ...INIT.split(' ')],
  );
const pidOf = (unit: string) => exec(`cat $SVDIR/${unit}/supervise/pid`);

afterAll(async () => {
  await docker('rm', '-f', name);
  const asRoot = ['run', '--rm', '--network=none', '--user=root', '-v', `${folder}:/folder`];
  await docker(...asRoot, told('TENURE_IMAGE'), 'rm', '-rf', '/folder/data');
  rmdirSync(folder);
});

it('sets up a bind mount that belongs to root, with POSTGRES_USER', async () => {
  await expect(run('--rm')).rejects.toThrow('once with --user root');
  await run('-d', '--user=root');
  await exec('tenure-health --wait');
  const sql = '-Atc "SELECT current_database(), current_setting(\'is_superuser\')"';
  for (const port of [5010, 6442])
    expect(await exec(`psql postgresql://shop:secret@127.0.0.1:${port} ${sql}`)).toBe('shop|on');
});

it('runs with a read-only root', async () => {
  await docker('stop', '-t', '60', name);
  await docker('rm', name);
  await run('-d', ...READ_ONLY);
  await exec('tenure-health --wait');
  expect(await exec("psql -h /run/postgresql -p 5442 -U shop -Atc 'SELECT user'")).toBe('shop');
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

it.each(UNITS)('takes the printed commands for %s', async (unit) => {
  const before = await pidOf(unit);
  await exec(serviceCommand('restart', unit));
  await exec('tenure-health --wait');
  expect(await pidOf(unit)).not.toBe(before);
  await exec(serviceCommand('stop', unit));
  await expect(exec('tenure-health --wait 1')).rejects.toThrow(`after 1 s: ${unit} does not run`);
  await exec(serviceCommand('start', unit));
  await exec('tenure-health --wait');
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

it('stops waiting for a daemon that cannot start', async () => {
  await exec("echo '[' >> /etc/tenure/main.yml; rm shop.tenure/last-good.json");
  await docker('restart', '-t', '60', name);
  await expect(exec('tenure-health --wait')).rejects.toThrow('tenure@main fails at each start');
});
