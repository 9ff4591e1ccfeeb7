/** Reads a file that an operator named, without loading more than the limit. */
import { closeSync, openSync, readSync } from 'node:fs';
import { readable } from '../../base/users/kept-files.ts';
import { MAX_BYTES, TOO_LARGE } from '../../core/model/input-limits.ts';
import { ConfigError } from '../errors.ts';

/** @throws ConfigError it is too large; the system's error when it cannot be read */
export function readLimited(path: string): string {
  const head = readHead(path);
  if (head.length > MAX_BYTES) throw new ConfigError(path, [`the file is ${TOO_LARGE}`]);
  return head.toString('utf8');
}

/** At most one byte more than the limit. Bytes are counted, because a pipe or a device has no size. */
export function readHead(path: string): Buffer {
  const buffer = Buffer.allocUnsafe(MAX_BYTES + 1);
  const fd = openSync(readable(path), 'r');
  try {
    let size = 0;
    for (let read = 1; read > 0 && size < buffer.length; size += read)
      read = readSync(fd, buffer, size, buffer.length - size, null);
    return buffer.subarray(0, size);
  } finally {
    closeSync(fd);
  }
}
