/**
 * Keeps the files that the operator named readable after the process has left root. Each copy is an open, deleted file.
 * The kernel closes /proc/PID/fd of a process that changed its uid to the account's other processes.
 */
import {
  closeSync,
  constants,
  fchownSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { type Account, mayOpen } from './account.ts';
import { controlOf, isOperator, withPinned } from './path-control.ts';

/** The longest string of Node.js, and so more than any reader accepts. */
const MAX_BYTES = 512 * 1024 * 1024;

const kept = new Map<string, string>();

/** The name under which this process can read `path`. */
export function readable(path: string): string {
  return kept.get(path) ?? path;
}

/** Whether `path` is a file that only this process can still read. */
export function isCopied(path: string): boolean {
  return kept.get(path)?.startsWith('/proc/self/fd/') === true;
}

/** As root. @throws Error a copy failed */
export function keepFiles(paths: readonly (string | undefined)[], account: Account): void {
  for (const path of paths) {
    if (!path || path === '-' || kept.has(path)) continue;
    const source = openFor(account, path);
    // The working directory may change with the user.
    kept.set(path, source === null ? resolve(path) : copyFor(account, source, path));
  }
}

/** Null: the account opens the file itself, and reports the error if it cannot. */
function openFor(account: Account, path: string): number | null {
  try {
    return withPinned(path, (pinned, entry) => {
      const needsRoot =
        entry.isFIFO() || (entry.isFile() && !mayOpen(account, resolve(path), constants.O_RDONLY));
      return needsRoot ? openSync(pinned, 'r') : null;
    });
  } catch {
    return null;
  }
}

function copyFor({ uid, gid }: Account, source: number, path: string): string {
  const copy = openDeletedFile();
  try {
    const buffer = Buffer.allocUnsafe(64 * 1024);
    for (let size = 0, read = 1; read > 0; size += read) {
      if (size > MAX_BYTES) throw new Error(`${path} is too large`);
      read = readSync(source, buffer);
      writeFileSync(copy, buffer.subarray(0, read));
    }
  } finally {
    closeSync(source);
  }
  fchownSync(copy, uid, gid);
  return `/proc/self/fd/${copy}`;
}

function openDeletedFile(): number {
  const parent = controlOf(tmpdir()).uids.every(isOperator) ? tmpdir() : '/tmp';
  const folder = mkdtempSync(join(parent, 'tenurectl-'));
  try {
    return openSync(join(folder, 'copy'), 'wx', 0o600);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
