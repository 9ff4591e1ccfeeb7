/** libpq's password and TLS files, for a command that root starts and another user carries out. */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Account } from '../../base/users/account.ts';
import { isCopied, keepFiles, readable } from '../../base/users/kept-files.ts';
import type { Credentials } from '../options.ts';

/** The variables, and their defaults below the home directory. */
const CLIENT_FILES = {
  PGPASSFILE: '.pgpass',
  PGSSLROOTCERT: '.postgresql/root.crt',
  PGSSLCERT: '.postgresql/postgresql.crt',
  PGSSLKEY: '.postgresql/postgresql.key',
} as const;

export const TLS_FILE_OPTIONS = ['sslrootcert', 'sslcert', 'sslkey', 'sslcrl'] as const;

/** As root: makes the variables name root's files, because HOME is about to change. */
export function keepClientFiles(env: NodeJS.ProcessEnv, account: Account): void {
  for (const [variable, name] of Object.entries(CLIENT_FILES)) {
    const usual = join(homedir(), name);
    if (!env[variable] && existsSync(usual)) env[variable] = usual;
    keepFiles([env[variable]], account);
  }
  keepFiles([env.PGSSLCRL], account);
  // The driver opens this one itself.
  if (env.PGPASSFILE) env.PGPASSFILE = readable(env.PGPASSFILE);
}

/** pg_dump cannot read this process's copies, so it gets files of its own until the process exits. */
export function withToolFiles(user: Credentials): Credentials {
  const paths: Partial<Record<(typeof TLS_FILE_OPTIONS)[number], string>> = {};
  for (const option of TLS_FILE_OPTIONS) {
    const path = user[option];
    if (path === undefined || !isCopied(path)) continue;
    const folder = mkdtempSync(join(tmpdir(), 'tenure-tls-'));
    process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
    paths[option] = join(folder, option);
    writeFileSync(paths[option], readFileSync(readable(path)), { mode: 0o600 });
  }
  return { ...user, ...paths };
}
