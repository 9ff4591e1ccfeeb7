/** Runs statements in single-user mode, on a stopped cluster in the upgrade's work folder. */
import { open, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { privateArguments } from '../postgres/conf/private-settings.ts';
import { deleteFile } from '../replacement/logged-files.ts';
import { runIn, toolsIn, type Work } from './programs.ts';

export interface SingleUser {
  readonly folder: string;
  readonly version: number;
  readonly binDir: string;
  readonly database: string;
  readonly settings?: Readonly<Record<string, string>>;
}

const SESSION = {
  shared_preload_libraries: '',
  exit_on_error: 'on',
  search_path: 'pg_catalog',
  default_transaction_read_only: 'off',
};

/** @param statements each without a line break, which would end it @returns what the server has printed */
export async function runSingleUser(
  work: Work,
  { folder, version, binDir, database, settings }: SingleUser,
  statements: readonly string[],
): Promise<string> {
  const { parts } = work;
  const script = join(dirname(folder), 'statements.sql');
  const given = Object.entries({ ...settings, ...SESSION }).map((pair) => `--${pair.join('=')}`);
  await writeFile(script, `${statements.join('\n')}\n`);
  await using input = await open(script);
  await deleteFile(script, parts.log);
  const { stdout } = await runIn(work, dirname(folder), {
    file: toolsIn(parts, binDir).find('postgres', version),
    args: ['--single', '-D', folder, ...given, ...privateArguments(version), '--', database],
    stdin: input.fd,
  });
  return stdout;
}
