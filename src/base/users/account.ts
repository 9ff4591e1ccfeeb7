/** Looks up the system's users, and turns a process of root into one of theirs. */

import { accessSync, closeSync, constants, openSync } from 'node:fs';
import { userInfo } from 'node:os';
import { delimiter } from 'node:path';
import { messageOf, orElse } from '../errors.ts';
import { withPrivileges } from '../system-commands.ts';

export interface Account {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly home: string;
}

const NOBODY = 65_534;
/** Variables that describe root's session. SUDO_COMMAND may hold a password. */
const SESSION_VARIABLE = /^(SUDO_|XDG_|SSH_AUTH_SOCK$|MAIL$|OLDPWD$|NODE_COMPILE_CACHE$)/;

/** Who started this program, also through sudo. Read at once, because a change of the account replaces these variables. */
export const INVOKING_USER: string =
  process.env.SUDO_USER || process.env.USER || `uid ${process.getuid?.()}`;

let became: Account | null = null;

export const isRoot = (): boolean => process.geteuid?.() === 0;

export function currentAccount(): Account {
  const { username, uid, gid, homedir } = userInfo();
  return { name: username, uid, gid, home: homedir };
}

/** As root, because Node.js can look up only the effective user. */
export function findAccount(user: string | number): Account | null {
  try {
    process.seteuid?.(user);
    return currentAccount();
  } catch (error) {
    const { code, info } = error as { code?: string; info?: { code?: string } };
    if (code === 'ERR_UNKNOWN_CREDENTIAL' || info?.code === 'ENOENT') return null;
    throw new Error(`root cannot become the user ${user}: ${messageOf(error)}`, { cause: error });
  } finally {
    process.seteuid?.(0);
  }
}

/** A uid need not have an entry in passwd, as with a file that is mounted into a container. */
export function accountOf(uid: number): Account {
  return findAccount(uid) ?? { name: String(uid), uid, gid: NOBODY, home: '/' };
}

/** postgres, or nobody on a machine without PostgreSQL. */
export function serviceAccount(): Account {
  return findAccount('postgres') ?? accountOf(NOBODY);
}

function setGroups({ name, uid, gid }: Account): void {
  // The types of Node.js lack initgroups.
  const posix = process as unknown as { initgroups(user: string, group: number): void };
  if (findAccount(uid) === null) process.setgroups?.([gid]);
  else posix.initgroups(name, gid);
}

/** Opens files with the account's permissions. `work` must start no program, whose real uid would be root's. */
export function withPermissionsOf<T>(account: Account, work: () => T): T {
  const [groups = [], gid = 0] = [process.getgroups?.(), process.getegid?.()];
  setGroups(account);
  process.setegid?.(account.gid);
  process.seteuid?.(account.uid);
  try {
    return work();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(gid);
    process.setgroups?.(groups);
  }
}

export function mayOpen(account: Account, path: string, flags: number): boolean {
  try {
    withPermissionsOf(account, () => closeSync(openSync(path, flags | constants.O_NONBLOCK)));
    return true;
  } catch {
    return false;
  }
}

/** Sets the real, effective and saved ids, so that neither this process nor a child can return to root. */
export function become(account: Account): void {
  const { env } = process;
  setGroups(account);
  process.setgid?.(account.gid);
  process.setuid?.(account.uid);
  became = account;
  for (const name of Object.keys(env)) if (SESSION_VARIABLE.test(name)) delete env[name];
  Object.assign(env, { HOME: account.home, USER: account.name, LOGNAME: account.name });
  for (const name of ['TMPDIR', 'TMP', 'TEMP'])
    if (!mayAccess(env[name] ?? '', constants.W_OK)) delete env[name];
  const searchable = (folder: string): boolean => mayAccess(folder, constants.X_OK);
  if (env.PATH) env.PATH = env.PATH.split(delimiter).filter(searchable).join(delimiter);
  try {
    // By its whole path: a directory below root's home must not stay reachable.
    process.chdir(process.cwd());
  } catch {
    process.chdir('/');
  }
  env.PWD = process.cwd();
}

export function mayAccess(path: string, mode = constants.W_OK | constants.X_OK): boolean {
  try {
    accessSync(path, mode);
    return true;
  } catch {
    return false;
  }
}

/** An operator who used sudo does not expect a denied permission. A source file that cannot be read counts as missing. */
export function withAccountHint(message: string): string {
  const denied = /EACCES|permission denied|unable to open database|Cannot find (module|package)/i;
  if (became === null || !denied.test(message)) return message;
  return `${message} (when root starts this command, it runs as ${became.name}, who needs access)`;
}

/** For tenurectl, whose configuration only root and its owner can read. */
export function withSudoHint(message: string): string {
  const unreadable = /cannot be read: EACCES|EACCES.*\/etc\/tenure\//.test(message);
  return unreadable && became === null && !isRoot()
    ? `${message}; run this ${withPrivileges()}`
    : message;
}

/** A container may run under a uid without a name. */
export function currentUserName(): string {
  return orElse(() => userInfo().username, String(process.geteuid?.()));
}
