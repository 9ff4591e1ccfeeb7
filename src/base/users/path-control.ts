/** Finds the users who decide what root would get at a path. */
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readlinkSync,
  type Stats,
} from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { orElse } from '../errors.ts';
import { type Account, accountOf, mayOpen, serviceAccount } from './account.ts';

const MAX_LINKS = 40;
const STICKY = 0o1000;
/** Opens without reading, so a device or a FIFO does not notice. Node.js has no constant for it. */
const O_PATH = 0o10_000_000;
/** Creates a file without a name, which needs the permission to write to the directory. */
export const O_TMPFILE = 0o20_000_000 | constants.O_DIRECTORY;

export interface Control {
  /** The users other than root who can change the file, or a directory or link on the way to it. */
  readonly uids: readonly number[];
  /** A user other than the operator controls a link on the way. */
  readonly redirected: boolean;
  /** The path without links. */
  readonly resolved: string;
}

/** The user who ran sudo is trusted like root, unless that is postgres. */
export function isOperator(uid: number): boolean {
  return String(uid) === process.env.SUDO_UID && uid !== serviceAccount().uid;
}

export function controlOf(path: string): Control {
  const uids = new Set<number>();
  const names = (isAbsolute(path) ? path : `${process.cwd()}/${path}`).split('/');
  let [resolved, links, redirected] = ['/', 0, false];
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const next = join(resolved, name);
    const entry = entryAt(next);
    if (entry === null) {
      if (isShared(resolved)) uids.add(serviceAccount().uid);
      resolved = join(next, ...names);
      break;
    }
    uids.add(entry.uid).delete(0);
    if (entry.isSymbolicLink()) {
      if (++links > MAX_LINKS) throw new Error(`${path}: too many levels of symbolic links`);
      redirected ||= ![...uids].every(isOperator);
      const target = readlinkSync(next);
      names.unshift(...target.split('/'));
      if (isAbsolute(target)) resolved = '/';
      continue;
    }
    resolved = next;
    // In a directory such as /tmp, only the owner of an entry can replace it.
    const passesSticky = (entry.mode & STICKY) !== 0 && names.some((one) => !/^\.?$/.test(one));
    if (!passesSticky && isShared(next)) uids.add(serviceAccount().uid);
  }
  return { uids: [...uids], redirected, resolved };
}

/** Null if root cannot reach it either, as on NFS with root_squash. */
function entryAt(path: string): Stats | null {
  return orElse(() => lstatSync(path), null);
}

/** Whether others than the owner can write to it. postgres then stands for them. */
function isShared(path: string): boolean {
  const entry = entryAt(path);
  if (entry === null || (entry.mode & 0o022) === 0 || entry.isCharacterDevice()) return false;
  if ((entry.mode & 0o002) !== 0 || entry.gid !== accountOf(entry.uid).gid) return true;
  // The owner's own group, unless its bits are the mask of an ACL.
  const flags = constants.O_WRONLY | (entry.isDirectory() ? O_TMPFILE : 0);
  return mayOpen(serviceAccount(), path, flags);
}

/**
 * The user to act as on these paths. Null: only root and the operator control them.
 * @throws Error several users control them, so that one could act as another
 */
export function controllerOf(paths: readonly string[]): Account | null {
  const all = new Set(paths.flatMap((path) => controlOf(path).uids));
  const accounts = [...all].filter((uid) => !isOperator(uid)).map(accountOf);
  if (accounts.length <= 1) return accounts[0] ?? null;
  // Whoever can change the files of postgres can already act as postgres.
  if (all.has(serviceAccount().uid)) return serviceAccount();
  const names = accounts.map(({ name }) => name).join(' and ');
  throw new Error(`${names} can change ${paths[0]}; run this as one of them, with sudo -u`);
}

/**
 * Calls `work` with a name for the file that no rename can change.
 * @throws Error the file is missing, or another user's link leads to it
 */
export function withPinned<T>(path: string, work: (pinned: string, entry: Stats) => T): T {
  const { uids, redirected, resolved } = controlOf(path);
  const fd = openSync(path, O_PATH);
  try {
    const [pinned, entry] = [`/proc/self/fd/${fd}`, fstatSync(fd)];
    const hasOneName = entry.isDirectory() || (entry.isFile() && entry.nlink === 1);
    if (uids.every(isOperator) || (!redirected && hasOneName && readlinkSync(pinned) === resolved))
      return work(pinned, entry);
    throw new Error(`root does not follow ${path}, because another user controls a link in it`);
  } finally {
    closeSync(fd);
  }
}
