/** Which processes belong to the instance, and so receive its signals, including SIGKILL. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { LocalPostgres } from '../../../src/postgres/local.ts';
import { Instance } from '../../../src/postgres/process/instance.ts';

let folder: string;
let instance: Instance;
let children: ChildProcess[];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-instance-'));
  copyFileSync('/bin/sleep', join(folder, 'postgres'));
  chmodSync(join(folder, 'postgres'), 0o755);
  instance = new Instance(['postgres'], () => new Set());
  children = [];
});

afterEach(() => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(folder, { recursive: true, force: true });
});

async function serverIn(dataDir: string): Promise<number> {
  const child = spawn(join(folder, 'postgres'), ['60'], { cwd: dataDir, stdio: 'ignore' });
  children.push(child);
  // After it the program runs under its own name.
  await once(child, 'spawn');
  return child.pid as number;
}

function found(): number[] {
  return instance.orphans(null).map(({ pid }) => pid);
}

test('a server of another cluster whose data directory got the inode of our deleted one is not ours', async () => {
  const ours = join(folder, 'ours');
  mkdirSync(ours);
  instance.learnDirectory(ours);
  const { ino } = statSync(ours);
  mkdirSync(join(folder, 'clone'));
  rmSync(ours, { recursive: true });
  renameSync(join(folder, 'clone'), ours);
  instance.learnDirectory(ours);
  // ext4 reuses the inode for the next directory. On a file system that does not, nothing can be confused.
  let other = '';
  for (let made = 0; made < 20 && (other === '' || statSync(other).ino !== ino); made++) {
    other = join(folder, `other${made}`);
    mkdirSync(other);
  }
  const stranger = await serverIn(other);
  const own = await serverIn(ours);
  expect(found()).toEqual([own]);
  expect(found()).not.toContain(stranger);
});

test('what runs in a data directory that was replaced and deleted is still ours', async () => {
  const ours = join(folder, 'ours');
  mkdirSync(ours);
  instance.learnDirectory(ours);
  const left = await serverIn(ours);
  renameSync(ours, join(folder, 'old'));
  mkdirSync(ours);
  instance.learnDirectory(ours);
  expect(found()).toEqual([left]);
  rmSync(join(folder, 'old'), { recursive: true });
  expect(found()).toEqual([left]);
});

test('processes that cannot be listed are not assumed dead, so the leader key is kept (S4)', () => {
  const user = { username: 'u' };
  const postgres = new LocalPostgres({
    name: 'a',
    scope: 's',
    dataDir: join(folder, 'ours'),
    listen: '127.0.0.1:1',
    connectAddress: '127.0.0.1:1',
    pgpassPath: join(folder, 'pgpass'),
    superuser: user,
    replication: user,
    clock: new RealClock(),
    log: () => undefined,
  });
  expect(postgres.killEverything()).toEqual({ signalled: 0 });
  const look = vi.spyOn(Instance.prototype, 'processes').mockImplementation(() => {
    throw new Error('EMFILE: too many open files');
  });
  expect(() => postgres.killEverything()).toThrow('EMFILE');
  look.mockRestore();
});
