/** A reload (SIGHUP) that comes before there is a daemon: it must not end the start. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';

vi.setConfig({ testTimeout: 60_000 });

const root = resolve(import.meta.dirname, '../..');
let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-reload.'));
});
afterEach(() => rmSync(folder, { recursive: true }));

it('does not end the program while it reads its configuration', async () => {
  const path = join(folder, 'slow.yml');
  execFileSync('mkfifo', [path]);
  const words = [join(root, 'src/agent.ts'), '--validate-config', path];
  const program = spawn(process.execPath, words, { stdio: 'ignore' });
  const ended = once(program, 'exit');
  // Opened as soon as the program reads it, which lasts until it is closed.
  const file = await open(path, 'w');
  program.kill('SIGHUP');
  await file.write('scope: [');
  await file.close();
  expect(await ended).toEqual([1, null]);
});

it('does not end the script that looks for Node', () => {
  const node = join(folder, 'node');
  const asked = 'kill -HUP $PPID; echo v26.0.0';
  writeFileSync(node, `#!/bin/sh\nif [ "$1" = --version ]; then ${asked}; else echo started; fi\n`);
  chmodSync(node, 0o755);
  const { stdout, signal } = spawnSync(join(root, 'bin/tenure'), ['x.yml'], {
    encoding: 'utf8',
    env: { PATH: process.env.PATH, TENURE_NODE: node },
  });
  expect({ stdout, signal }).toEqual({ stdout: 'started\n', signal: null });
});
