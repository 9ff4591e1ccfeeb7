/** Only a standby writes the password file, so a primary would not notice a bad place until it is demoted. */
import { accessSync, constants, existsSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { messageOf } from '../../base/errors.ts';

const WRITABLE = constants.W_OK | constants.X_OK;

const problemOf = (path: string, error: unknown): string =>
  `postgresql.pgpass: ${path} cannot be written (${messageOf(error)})`;

/** Why the file cannot be replaced, or null. Missing directories are created when it is written. */
export async function pgpassProblem(path: string, folder = dirname(path)): Promise<string | null> {
  return await access(folder, WRITABLE).then(
    () => null,
    (error: NodeJS.ErrnoException) =>
      error.code === 'ENOENT' ? pgpassProblem(path, dirname(folder)) : problemOf(path, error),
  );
}

/** For the daemon's start: the configured file, or else one in the state directory, which it must be able to write. */
export function withUsablePgpass<Options extends { pgpassPath: string; stateDir: string }>(
  options: Options,
  warn: (text: string) => void,
): Options {
  const { pgpassPath: path, stateDir } = options;
  let folder = dirname(path);
  while (!existsSync(folder)) folder = dirname(folder);
  try {
    accessSync(folder, WRITABLE);
    return options;
  } catch (error) {
    const fallback = join(stateDir, 'pgpass');
    warn(`${problemOf(path, error)}; the daemon uses ${fallback} instead`);
    return { ...options, pgpassPath: fallback };
  }
}
