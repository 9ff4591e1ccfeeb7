/** What bin/tenure passes to the daemon through the environment. */
import { access } from 'node:fs';
import { packageFile } from '../base/assets.ts';
import { showMemoryOf } from '../base/core-dumps.ts';

/**
 * Removes the launcher's variables, so that child processes get the operator's environment.
 * @returns the descriptor that is connected to systemd's NOTIFY_SOCKET; null: none
 */
export function takeLauncherVariables(): number | null {
  const { TENURE_LAUNCHER_VARIABLES: names = '', TENURE_NOTIFY_FD: descriptor } = process.env;
  // libuv reads UV_THREADPOOL_SIZE when the first work is submitted to the pool.
  access('/', () => undefined);
  for (const name of [...names.split(' '), 'TENURE_LAUNCHER_VARIABLES', 'TENURE_NOTIFY_FD'])
    delete process.env[name];
  return descriptor === undefined ? null : Number(descriptor);
}

/**
 * Replaces this process with a new daemon. It keeps the pid, so no service manager is needed or notices.
 * @throws Error the launcher cannot be run
 */
export function startAgain(): void {
  const launcher = packageFile('bin/tenure');
  if (launcher === null || process.execve === undefined)
    throw new Error('the daemon cannot replace itself; start it again');
  showMemoryOf(process.pid);
  process.execve(launcher, [launcher, ...process.argv.slice(2)], process.env);
}
