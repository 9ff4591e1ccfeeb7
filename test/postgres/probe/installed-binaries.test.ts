import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { replacedFiles } from '../../../src/base/replaced-files.ts';
import { toolCounts } from '../../../src/postgres/exec/run.ts';
import { Tools } from '../../../src/postgres/exec/tools.ts';
import { InstalledBinaries } from '../../../src/postgres/probe/installed-binaries.ts';
import { ManualClock } from '../../store/manual-clock.ts';

it('names the deleted files that are mapped as code', () => {
  const maps = [
    '55d0-55d1 r-xp 000cc000 08:01 11   /usr/lib/postgresql/15/bin/postgres',
    '7f00-7f01 r-xp 00001000 08:01 12   /usr/lib/my libs/libssl.so.3.dpkg-new (deleted)',
    '7f02-7f03 r--p 00000000 08:01 13   /usr/lib/locale/locale-archive (deleted)',
    '7f04-7f05 rw-s 00000000 00:01 14   /dev/zero (deleted)',
    '7f06-7f07 r-xp 00000000 00:01 15   /memfd:jit (deleted)',
  ];
  expect(replacedFiles(maps.join('\n'))).toEqual(['libssl.so.3']);
});

it('follows the installed program, and runs it only when it has changed', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'binaries-'));
  const program = join(folder, 'postgres');
  copyFileSync('/bin/sh', program);
  const server = spawn(program, ['-c', 'read line'], { argv0: 'sh' });
  onTestFinished(() => {
    server.kill('SIGKILL');
    rmSync(folder, { recursive: true });
  });
  await once(server, 'spawn');
  const clock = new ManualClock();
  const binaries = new InstalledBinaries({ clock, tools: new Tools(folder) }, () => undefined);
  const latest = () => {
    clock.advance(250);
    return binaries.latest({ pid: server.pid ?? 0, version: 150_018 });
  };
  const becomes = (installed: string | null, replaced: string[]) =>
    expect
      .poll(latest, { timeout: 30_000, interval: 250 })
      .toEqual({ running: '15.18', installed, replaced });
  const { started } = toolCounts();
  await becomes('15.18', []);
  expect(toolCounts().started).toBe(started);

  const script = '#!/bin/sh\necho "postgres (PostgreSQL) 15.19 (Debian 15.19-1)"\n';
  writeFileSync(`${program}.new`, script, { mode: 0o755 });
  renameSync(`${program}.new`, program);
  await becomes('15.19', ['postgres']);
  // Each check yields a new object.
  const first = latest();
  await expect.poll(latest, { timeout: 30_000 }).toSatisfy((one) => one && one !== first);
  expect(toolCounts().started).toBe(started + 1);

  rmSync(program);
  await becomes(null, ['postgres']);
}, 120_000);
