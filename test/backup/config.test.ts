import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, statSync, utimesSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, it } from 'vitest';
import { detachFiles } from '../../src/backup/detach.ts';
import { PgBackRest } from '../../src/backup/pgbackrest.ts';
import { effectiveSettings, loadConfig } from '../../src/config/index.ts';
import { file, folder, MINIMAL } from '../config/files.ts';

function load(backup: object, { postgresql = '', tenure = {} } = {}) {
  const section = JSON.stringify({ ...tenure, backup: { repository: '/backups', ...backup } });
  return loadConfig(file(`${MINIMAL}${postgresql}tenure: ${section}\n`), {}).config;
}
const server = (...args: Parameters<typeof load>) =>
  effectiveSettings(load(...args), {}, { allMembersRunTenure: true }).server;

it.each([
  [{ repository: 'ftp://bucket' }, 'an absolute path'],
  [{ stanza: '../other' }, 'letters, digits'],
  [{ schedule: { start: 'Son 01:00' } }, 'a time in UTC'],
  [{ options: { 'pg1-path': '/data' } }, 'Tenure controls pg1-path'],
  [{ options: { 'repo2-path': '/more' } }, 'use repo1'],
  [{ second: { repository: '/backups/' } }, 'another place than the first'],
  [
    { second: { repository: '/more', options: { 'repo1-block': true } } },
    'repo2 in tenure.backup.second',
  ],
  [{ options: { 'process-max': '2\nstanza=x' } }, 'one line of text'],
  [{ options: { 'repo1-s3-key-secret': 'hunter2' } }, /^(?!.*hunter2).*use option_files/s],
  [{ option_files: { 'repo1-cipher-pass': 'hunter2' } }, /^(?!.*hunter2).*absolute path/s],
])('refuses %j', (backup, error) => {
  expect(() => load(backup)).toThrow(error);
});

it('quotes paths for the shell and for PostgreSQL', () => {
  expect(
    server({}, { tenure: { state_dir: "/it's 100%p" } }).archiveDefaults?.archive_command,
  ).toContain(`'--config=/it'\\''s 100%%p/backup/pgbackrest.conf'`);
});

it('builds replicas from the repository, unless the operator lists the methods', () => {
  const methods = (postgresql: string) =>
    server({ create_replicas: true }, { postgresql }).replicaCreation?.replicaMethods;
  expect(methods('')).toMatchObject([{ name: 'pgbackrest' }, 'basebackup']);
  expect(methods('  create_replica_methods: [basebackup]\n')).toEqual(['basebackup']);
});

it.each([
  [{}, [{ automatic: true }, 'basebackup']],
  [{ create_replicas: true }, [{ automatic: false }, 'basebackup']],
  [{ create_replicas: false }, ['basebackup']],
])('with %j, the replica methods are %j', (section, methods) => {
  expect(server(section).replicaCreation?.replicaMethods).toMatchObject(methods);
});

/** Runs the default restore_command with `script` in the place of pgbackrest. */
function fetchWith(script: string, state_dir: string, fetch_timeout = 60) {
  const program = file(`#!/bin/sh\n${script}\n`, 'pgbackrest');
  chmodSync(program, 0o700);
  mkdirSync(`${state_dir}/backup`, { recursive: true });
  const command = server({ fetch_timeout }, { tenure: { state_dir } }).archiveDefaults
    ?.restore_command;
  const env = { PATH: `${dirname(program)}:${process.env.PATH}` };
  return spawnSync('sh', ['-c', String(command)], { env, timeout: 60_000 }).status;
}

it('tells an error from a missing file', () => {
  const state = folder();
  expect([103, 1, 0].map((code) => fetchWith(`exit ${code}`, state))).toEqual([200, 1, 0]);
});

it('skips the repository for a minute after it hung', () => {
  const state = folder();
  expect(fetchWith('exec sleep 5', state, 0.1)).toBe(200);
  expect(fetchWith('exit 0', state)).toBe(200);
  const earlier = new Date(Date.now() - 65_000);
  utimesSync(`${state}/backup/timed-out`, earlier, earlier);
  expect(fetchWith('exit 0', state)).toBe(0);
});

it('puts secrets into a private file and masks them in errors', async () => {
  const tool = await PgBackRest.open(
    load({ option_files: { 'repo1-s3-key': file('hunter2\n') } }),
    folder(),
  );
  expect(readFileSync(tool.file, 'utf8')).toContain('\nrepo1-s3-key=hunter2\n');
  expect(statSync(tool.file).mode & 0o777).toBe(0o600);
  expect(tool.mask('unknown key hunter2')).toBe('unknown key ***');
});

it("refuses to restore into a cluster with the source's archive_command", async () => {
  const config = load({}, { postgresql: '  parameters: {archive_command: push %p}\n' });
  const restored = dirname(file("archive_command = 'push %p'\n", 'postgresql.conf'));
  await expect(detachFiles(config, restored)).rejects.toThrow('would write to its archive');
});

it.each([
  ['options', 'repo1-gcs-key', '{\n}\n'],
  ['option_files', 'repo1-gcs-key', '{\n}\n'],
  ['option_files', 'repo1-gcs-key', '{"type": "service_account"}'],
  ['option_files', 'repo1-sftp-private-key-file', 'BEGIN\nEND\n'],
])('gives pgBackRest the path in %s.%s', async (key, name, text) => {
  const path = file(text);
  const tool = await PgBackRest.open(load({ [key]: { [name]: path } }), folder());
  expect(readFileSync(tool.file, 'utf8')).toContain(`\n${name}=${path}\n`);
});

it('treats a token in repo1-gcs-key as a secret', () => {
  expect(() => load({ options: { 'repo1-gcs-key': 'hunter2' } })).toThrow('use option_files');
});
