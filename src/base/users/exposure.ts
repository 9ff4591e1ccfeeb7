/** Tells whether a file is open to every user, and whether its permissions or content have changed. */
import { realpath, stat } from 'node:fs/promises';
import { dirname } from 'node:path';

const OTHERS = { read: 0o004, search: 0o001 };

/** A file's own mode is not enough, because a directory above it may keep the others out. False if it is missing. */
export async function isReadableByAll(path: string): Promise<boolean> {
  try {
    let place = await realpath(path);
    if (((await stat(place)).mode & OTHERS.read) === 0) return false;
    while (place !== '/') {
      place = dirname(place);
      if (((await stat(place)).mode & OTHERS.search) === 0) return false;
    }
    return true;
  } catch {
    return false;
  }
}

/** Changes with the owners and modes of the paths, and with the contents of those that are files. Never rejects. */
export async function accessStamp(paths: readonly string[]): Promise<string> {
  const stamps = paths.map((path) =>
    stat(path).then(
      (one) => [one.uid, one.gid, one.mode, one.isFile() && one.ctimeMs],
      ({ code }: NodeJS.ErrnoException) => code,
    ),
  );
  return JSON.stringify(await Promise.all(stamps));
}
