/** Finds and runs the system's programs, and finds the user of the services. */
import { constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { clock } from '../../base/clock.ts';
import { installAdvice } from '../../base/packages.ts';
import { ADVISED_VERSION } from '../../base/program-versions.ts';
import {
  type Account,
  currentAccount,
  findAccount,
  isRoot,
  mayAccess,
} from '../../base/users/account.ts';
import { runOrThrow } from '../../postgres/exec/run.ts';

/** Long enough for systemctl to stop a PostgreSQL server. */
const TIMEOUT_MS = 300_000;

export function findProgram(name: string, searched = process.env.PATH): string | null {
  const folders = [...(searched ?? '').split(delimiter), '/usr/sbin', '/usr/bin'];
  const paths = folders.filter((folder) => folder.startsWith('/')).map((one) => join(one, name));
  return paths.find((path) => mayAccess(path, constants.X_OK)) ?? null;
}

/** @returns the program's standard output. @throws Error it failed */
export async function output(file: string, ...args: readonly string[]): Promise<string> {
  return (await runOrThrow({ file, args, clock, timeoutMs: TIMEOUT_MS, cwd: '/' })).stdout;
}

/** The user of the services: postgres if root runs the command, and otherwise the caller. */
export function findOwner(): Account {
  const owner = isRoot() ? findAccount('postgres') : currentAccount();
  if (owner !== null) return owner;
  throw new Error(
    `the user postgres does not exist: ${installAdvice('postgresql-common', `postgresql${ADVISED_VERSION}-server`)}`,
  );
}
