/** The program itself: exit codes and what it says of configurations (C-6.9). */
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { loadConfig } from '../../src/config/index.ts';
import { folderWarnings } from '../../src/preflight/preflight.ts';
import { needs } from '../support/needs.ts';
import { file, folder, MINIMAL } from './files.ts';

vi.setConfig({ testTimeout: 60_000 });

const AGENT = join(import.meta.dirname, '../../src/agent.ts');

function tenure(...words: readonly string[]) {
  const environment = { PATH: process.env.PATH, HOME: '/nowhere' };
  const run = spawnSync(process.execPath, [AGENT, ...words], {
    encoding: 'utf8',
    timeout: 40_000,
    env: environment,
  });
  return { code: run.status, out: run.stdout, error: run.stderr };
}

/** Started by root, the program reads the configuration's files as the user postgres. */
function readableFolder() {
  const path = folder();
  chmodSync(path, 0o755);
  return path;
}

it('lists everything that is wrong, and ends with 1', () => {
  const wrong = MINIMAL.replace('scope: bench', 'log: {level: loud, mode: rw}').replace(
    '127.0.0.1:8008',
    'nowhere',
  );
  const { code, out, error } = tenure('--validate-config', '-p', file(wrong));
  expect(code).toBe(1);
  expect(out).toBe('');
  expect(error.trimEnd().split('\n').slice(1)).toEqual([
    '  scope: required but not set, allowed: text (quote on, off, yes, no, true and false)',
    '  log.level: found "loud", allowed: DEBUG, INFO, WARNING, WARN, ERROR, CRITICAL or FATAL',
    '  log.mode: found "rw", allowed: a mode such as 0640, at most 0777',
    '  restapi.listen: found "nowhere", allowed: host:port or host,host:port',
  ]);
});

it('writes a sample that it takes itself, and writes over nothing', () => {
  const path = join(folder(), 'sample.yml');
  expect(tenure('--generate-sample-config', path)).toMatchObject({ code: 0, out: '', error: '' });
  expect(statSync(path).mode & 0o777).toBe(0o600);
  const before = readFileSync(path, 'utf8');
  const again = tenure('--generate-sample-config', path);
  expect(again).toMatchObject({
    code: 1,
    error: `tenure: ${path} already exists; choose another file name\n`,
  });
  expect(readFileSync(path, 'utf8')).toBe(before);
  const checked = tenure('--validate-config', '-i', '-p', path);
  expect(checked.code).toBe(0);
  expect(checked.out).toContain('scope: "demo" # ');
  const passwords = before.match(/(?<=^ +password: ).*/gm) ?? [];
  expect(new Set(passwords).size).toBe(3);
  for (const password of passwords) expect(checked.out + checked.error).not.toContain(password);
  expect(checked.error).not.toMatch(/sample passwords|has no login/);
});

it('warns about an API without a login, and still ends with 0', () => {
  const sampled = file(
    MINIMAL.replace('rep-secret', 'change-me-2').replace('restapi:', '$&\n  protect_writes: false'),
  );
  const { code, error } = tenure('--validate-config', '-i', sampled);
  expect(code).toBe(0);
  expect(error).toContain('warning: the REST API has no login, so anyone who can reach it');
  expect(error).toContain('warning: the sample passwords are public');
});

it('refuses protected reads without a login', () => {
  const path = file(MINIMAL);
  expect(() => loadConfig(path, { TENURE_RESTAPI_PROTECT_READS: 'on' })).toThrow(
    /restapi.authentication: .* because protect_reads is on/,
  );
});

it('says what is different in the settings that all members share', () => {
  const slots = { own: { type: 'logical', database: 'a' } };
  const data = readableFolder();
  const own = MINIMAL.replace('/srv/n1/data', data);
  const path = file(`${own}bootstrap: {dcs: {slots: ${JSON.stringify(slots)}}}\n`);
  const warned = (): string => tenure('--validate-config', '-i', path).error;
  expect(warned()).toContain('warning: bootstrap.dcs.slots.own is ignored');
  writeFileSync(
    join(data, 'patroni.dynamic.json'),
    JSON.stringify({ slots: { other: slots.own } }),
  );
  expect(warned()).toMatch(/warning: \/config slots\.other is ignored/);
  writeFileSync(join(data, 'patroni.dynamic.json'), '{');
  expect(warned()).toContain('the dynamic configuration was not checked');
});

it('finds that the daemon may not make its own folder', async () => {
  const above = folder();
  const data = join(above, 'data');
  mkdirSync(data);
  const { config } = loadConfig(file(MINIMAL.replace('/srv/n1/data', data)), {});
  expect(await folderWarnings(config)).toEqual([]);
  // Whoever is root looks with the eyes of the owner of the data.
  if (process.geteuid?.() === 0) chownSync(data, 65_534, 65_534);
  chmodSync(above, 0o555);
  expect(await folderWarnings(config)).toEqual([
    expect.stringContaining(
      `${data}.tenure cannot be written, so the daemon will not start: no write permission on ${above}`,
    ),
  ]);
  chmodSync(above, 0o755);
});

it('finds callbacks that would do nothing', () => {
  const script = join(readableFolder(), 'move-address');
  writeFileSync(script, '#!/bin/sh\n[ "$2" != master ] || ip address add 10.0.0.9/24 dev eth0\n', {
    mode: 0o755,
  });
  const callbacks = {
    on_role_change: `/bin/sh ${script}`,
    on_stop: '/nowhere/gone now',
    on_start: "/x 'y",
  };
  const own = MINIMAL.replace(
    '\npostgresql:\n',
    `\npostgresql:\n  callbacks: ${JSON.stringify(callbacks)}\n`,
  );
  const { code, error } = tenure('--validate-config', '-i', file(own));
  expect(code).toBe(0);
  expect(error).toContain(
    `on_role_change: ${script} mentions only the role master, but callbacks receive primary`,
  );
  expect(error).toMatch(/callbacks\.on_stop cannot be run: ENOENT.*gone/);
  expect(error).toMatch(/callbacks\.on_start cannot be run: .* quote/);
});

it('says who cannot be asked for a configuration', () => {
  const { code, error } = tenure('--generate-config', '--dsn', 'host=127.0.0.1 port=1');
  expect(code).toBe(1);
  expect(error).toMatch(/^tenure: cannot query PostgreSQL: .*ECONNREFUSED/);
});

it(
  'serves nobody as root, and leaves nothing behind',
  needs(process.geteuid?.() === 0, 'root'),
  () => {
    const inside = folder();
    const path = file(MINIMAL.replaceAll('/srv/n1', inside));
    expect(tenure(path)).toMatchObject({
      code: 1,
      out: '',
      error: expect.stringContaining('cannot run as root') as string,
    });
    expect(readdirSync(inside)).toEqual([]);
  },
);
