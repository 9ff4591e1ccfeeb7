/**
 * A killed postmaster leaves a System V segment and files in /dev/shm, which only the next start in the same
 * data directory frees. Linux allows 4,096 segments; after that no PostgreSQL starts on the machine.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Frees what the killed servers below `folder` left. Their data directories are not usable afterwards. */
export function freeSharedMemory(folder: string): void {
  const lockFiles = [folder, '-type', 'f', '-name', 'postmaster.pid'];
  const found = spawnSync('find', [...lockFiles, '-printf', '%h\\0'], { encoding: 'utf8' });
  for (const dataDir of (found.stdout ?? '').split('\0').filter(Boolean)) {
    try {
      startAndExit(dataDir);
    } catch {
      // Some tests make up a postmaster.pid where no server ever ran.
    }
  }
}

/** The mode in which initdb tries its settings: it replaces the shared memory and exits, without recovery. */
function startAndExit(dataDir: string): void {
  if (statSync(join(dataDir, 'PG_VERSION')).isFIFO()) return; // a test's stand-in for a hung disk
  const read = (name: string): string => readFileSync(join(dataDir, name), 'utf8');
  const [postgres = ''] = read('postmaster.opts').trim().split(' "');
  const mode = Number(read('PG_VERSION')) >= 15 ? ['--check'] : ['--boot', '-x0'];
  for (const name of ['postmaster.pid', 'postgresql.auto.conf']) {
    rmSync(join(dataDir, name), { force: true });
  }
  const settings = ['-c', 'config_file=/dev/null', '-c', 'shared_buffers=1MB'];
  spawnSync(postgres, [...mode, '-F', '-D', dataDir, ...settings], {
    stdio: 'ignore',
    timeout: 10_000,
    killSignal: 'SIGKILL',
  });
}
