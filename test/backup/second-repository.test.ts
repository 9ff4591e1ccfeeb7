/** The two repositories' configuration files, and PostgreSQL's commands with a script in the place of pgbackrest. */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { PgBackRest } from '../../src/backup/pgbackrest.ts';
import { archiveDefaults, repositoriesOf } from '../../src/config/backup.ts';
import { loadConfig } from '../../src/config/index.ts';
import { file, folder, MINIMAL } from '../config/files.ts';

function load(tenure: object, backup: object = { repository: '/a', second: { repository: '/b' } }) {
  const text = `${MINIMAL}tenure: ${JSON.stringify({ ...tenure, backup })}\n`;
  return loadConfig(file(text), {}).config;
}

it('gives each repository its own place, secrets and retention', async () => {
  const secrets_dir = folder();
  writeFileSync(join(secrets_dir, 'repo1-cipher-pass'), 'first words');
  writeFileSync(join(secrets_dir, 'repo2-gcs-key'), 'second key');
  const config = load(
    { secrets_dir },
    {
      repository: 's3://one/a',
      retention: 4,
      options: { 'process-max': 3, 'repo1-s3-region': 'north' },
      second: {
        repository: 'gcs://two/b',
        retention: 9,
        options: { 'repo2-gcs-key-type': 'token' },
      },
    },
  );
  const tools = await Promise.all(
    repositoriesOf(config).map((one) => PgBackRest.open(one, folder())),
  );
  const [first, second] = tools.map((tool) => readFileSync(tool.file, 'utf8'));
  expect(first).toMatch(/^(?!.*\b(gcs|repo2)\b).*cipher-pass=first words.*path=\/a.*full=4/s);
  expect(second).toMatch(
    /^(?!.*\b(s3|cipher|repo2)\b).*process-max=3.*bucket=two.*key=second key.*path=\/b.*full=9/s,
  );
  expect(tools[1]?.mask('repo1-gcs-key second key in /repo1-x')).toBe(
    'repo2-gcs-key *** in /repo1-x',
  );
});

/** Returns a function that takes pgBackRest's exit codes, and gives the command's with the repositories that it tried. */
function runnerOf(setting: string) {
  const state_dir = join(folder(), "it's here");
  mkdirSync(`${state_dir}/backup/repo2`, { recursive: true });
  const script = 'case $1 in */repo2/*) printf 2 >&3; exit $TWO;; esac; printf 1 >&3; exit $ONE';
  const program = file(`#!/bin/sh\n${script}\n`, 'pgbackrest');
  chmodSync(program, 0o700);
  const command = String(archiveDefaults(load({ state_dir }), false)[setting]);
  expect(command.length).toBeLessThan(900);
  return (ONE: number, TWO: number): string => {
    const env = { PATH: `${dirname(program)}:${process.env.PATH}`, ONE: `${ONE}`, TWO: `${TWO}` };
    const { status, stdout } = spawnSync('sh', ['-c', `exec 3>&1; ${command}`], { env });
    return `${status} after ${stdout}`;
  };
}

it('archives a file if either repository takes it, unless one has other contents', () => {
  const push = runnerOf('archive_command');
  expect([push(0, 0), push(103, 0), push(0, 103), push(103, 103), push(0, 45)]).toEqual([
    '0 after 12',
    '0 after 12',
    '0 after 12',
    '1 after 1212',
    '45 after 12',
  ]);
});

it('passes over a repository that hung, until the other one fails', () => {
  const push = runnerOf('archive_command');
  expect([push(137, 0), push(0, 0), push(0, 103)]).toEqual([
    '0 after 12',
    '0 after 2',
    '0 after 212',
  ]);
});

it('fetches from either, and reports an error only if neither answers', () => {
  const get = runnerOf('restore_command');
  expect([get(0, 0), get(1, 0), get(103, 1), get(137, 103), get(0, 0)]).toEqual([
    '0 after 1',
    '0 after 12',
    '1 after 12',
    '200 after 12',
    '0 after 2',
  ]);
});
