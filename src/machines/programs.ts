/** Finds and runs the system's programs, and switches between root and the user of the services. */
import { accessSync, constants } from 'node:fs';
import { userInfo } from 'node:os';
import { delimiter, join } from 'node:path';
import { RealClock } from '../base/clock.ts';
import { runOrThrow } from '../postgres/exec/run.ts';

export const clock = new RealClock();

/** Long enough for systemctl to stop a PostgreSQL server. */
const TIMEOUT_MS = 300_000;

export function findProgram(name: string): string | null {
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/usr/bin'];
  const paths = folders.filter((folder) => folder.startsWith('/')).map((one) => join(one, name));
  return paths.find(isExecutable) ?? null;
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** @returns the program's standard output. @throws Error it failed */
export async function output(file: string, ...args: readonly string[]): Promise<string> {
  return (await runOrThrow({ file, args, clock, timeoutMs: TIMEOUT_MS, cwd: '/' })).stdout;
}

export interface Owner {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
}

/** The user of the services: postgres if root runs the command, and otherwise the caller. */
export async function findOwner(): Promise<Owner> {
  const { username, uid, gid } = userInfo();
  if (uid !== 0) return { name: username, uid, gid };
  const id = async (flag: string): Promise<number> => Number(await output('id', flag, 'postgres'));
  try {
    return { name: 'postgres', uid: await id('-u'), gid: await id('-g') };
  } catch (cause) {
    throw new Error('the user postgres does not exist: apt install postgresql-common', { cause });
  }
}

/** Root never writes into the owner's directories as itself, where a link could lead anywhere. */
export async function asOwner<T>({ uid, gid }: Owner, work: () => Promise<T>): Promise<T> {
  if (process.geteuid?.() !== 0) return await work();
  process.setegid?.(gid);
  process.seteuid?.(uid);
  try {
    return await work();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
  }
}
