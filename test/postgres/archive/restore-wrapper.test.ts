import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { withWrappedCommands } from '../../../src/postgres/archive/restore-wrapper.ts';
import { STUB_REASON } from '../../../src/postgres/wal/history.ts';

const SEGMENT = '000000010000000000000003';
const HISTORY = '00000002.history';
const STATE = "it's 100%f";
let cwd: string;

function segment(identifier: string): Buffer {
  const bytes = Buffer.alloc(8192);
  bytes.write(identifier, 24);
  Buffer.from(Uint32Array.of(bytes.length).buffer).copy(bytes, 32);
  return bytes;
}

beforeEach(() => {
  cwd = mkdtempSync(join(tmpdir(), 'wrapper.'));
  for (const folder of ['global', STATE]) mkdirSync(join(cwd, folder));
  writeFileSync(join(cwd, 'global/pg_control'), 'cluster1, and more');
  writeFileSync(join(cwd, SEGMENT), segment('cluster1'));
  writeFileSync(join(cwd, 'foreign'), segment('cluster2'));
  writeFileSync(join(cwd, HISTORY), '# note\n\n1\t0/3000000\tno recovery target specified\n');
});
afterEach(() => rmSync(cwd, { recursive: true }));

function statusOf(
  command: string,
  name: string,
  setting = 'restore_command',
  sharing = {},
): number | null {
  const wrapped =
    withWrappedCommands({ [setting]: command }, join(cwd, STATE), sharing)[setting] ?? '';
  const line = wrapped.replace(
    /%./g,
    (one) => ({ '%f': name, '%p': 'out', '%%': '%' })[one] ?? one,
  );
  return spawnSync('/bin/sh', ['-c', line], { cwd, stdio: 'ignore' }).status;
}

it.each([SEGMENT, HISTORY])('delivers %s', (name) => {
  expect(statusOf("cp '%f' %p # comment", name)).toBe(0);
  expect(readFileSync(join(cwd, 'out'))).toEqual(readFileSync(join(cwd, name)));
});

it.each([
  'exit 255',
  './global',
  './absent',
  'kill -KILL $$',
  'kill -TERM $$',
  ': >%p',
  'head -c 40 %f >%p',
  'cat %f foreign >%p',
  'head -c 8192 /dev/zero >%p',
  'echo "<h1>503</h1>" >%p',
  'cp foreign %p',
])('hides the error of `%s` from a standby, and records it', (command) => {
  for (const name of [SEGMENT, HISTORY]) {
    expect(statusOf(command, name)).toBe(1);
    expect(existsSync(join(cwd, 'out'))).toBe(false);
    expect(readFileSync(join(cwd, STATE, 'restore.failure'), 'utf8')).toContain(name);
  }
});

it.each(['false', 'exit 74', 'true'])('takes `%s` for a missing file', (command) => {
  expect(statusOf(command, SEGMENT)).toBe(1);
  expect(existsSync(join(cwd, STATE, 'restore.failure'))).toBe(false);
});

it('fetches only what pg_wal lacks while restore.local exists', () => {
  mkdirSync(join(cwd, 'pg_wal'));
  writeFileSync(join(cwd, 'pg_wal', SEGMENT), '');
  expect(statusOf('cp %f %p', SEGMENT)).toBe(0);
  writeFileSync(join(cwd, STATE, 'restore.local'), '');
  expect([SEGMENT, HISTORY].map((name) => statusOf('cp %f %p', name))).toEqual([1, 0]);
});

it('hides the stubs in an archive that two sites share, except from a restored backup', () => {
  const stub = '00000003.history';
  writeFileSync(join(cwd, stub), `1\t0/2FFFFFF\t${STUB_REASON}\n`);
  const shared = (name: string) =>
    statusOf('cp %f %p', name, 'restore_command', { sharesArchive: true });
  expect(statusOf('cp %f %p', stub)).toBe(0);
  expect([SEGMENT, HISTORY, stub].map(shared)).toEqual([0, 0, 1]);
  expect(existsSync(join(cwd, 'out'))).toBe(false);
  expect(existsSync(join(cwd, STATE, 'restore.failure'))).toBe(false);
  writeFileSync(join(cwd, 'backup_label'), '');
  expect(shared(stub)).toBe(0);
  // A rewound server has a backup_label too, and the history files of its source.
  mkdirSync(join(cwd, 'pg_wal'));
  writeFileSync(join(cwd, 'pg_wal', HISTORY), '');
  expect(shared(stub)).toBe(1);
});

it('neither hides errors from the recovery of a backup, nor bypasses its archive', () => {
  writeFileSync(join(cwd, 'recovery.signal'), '');
  writeFileSync(join(cwd, STATE, 'restore.skip'), '');
  expect(statusOf('exit 255', SEGMENT)).toBe(255);
});

it.each([
  ['true', 0],
  ['exit 255', 1],
  ['kill -KILL $$', 1],
  ['while test -e foreign; do sleep 0.1; done', 0],
])('ends the recovery_end_command `%s` with status %i', (command, status) => {
  expect(statusOf(command, '', 'recovery_end_command')).toBe(status);
});
