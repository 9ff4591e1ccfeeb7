/** Reads a configuration file together with the files that it includes. */
import { readdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { readIfThere } from '../../base/files.ts';
import { unquoteSetting } from './conftext.ts';

const INCLUDE = /^\s*include(_dir|_if_exists)?(?:[\s=]+|(?='))('(?:[^'\\]|\\.|'')*'|[^\s#']+)/i;
/** PostgreSQL's own limit. */
const MAXIMUM_DEPTH = 10;

/** The lines in the order in which PostgreSQL reads them. A file that cannot be read is for PostgreSQL to report. */
export async function readWithIncludes(path: string, depth = 0): Promise<string> {
  const text = depth > MAXIMUM_DEPTH ? null : await readIfThere(path).catch(() => null);
  const lines: string[] = [];
  for (const line of text?.split('\n') ?? []) {
    const [, kind, name] = INCLUDE.exec(line) ?? [];
    if (name === undefined) {
      lines.push(line);
      continue;
    }
    const target = resolve(dirname(path), unquoteSetting(name));
    for (const file of kind?.toLowerCase() === '_dir' ? await filesIn(target) : [target])
      lines.push(await readWithIncludes(file, depth + 1));
  }
  return lines.join('\n');
}

/** The files that an `include_dir` reads. */
export async function filesIn(folder: string): Promise<string[]> {
  const names = await readdir(folder).catch(() => []);
  return names
    .filter((name) => /^[^.].*\.conf$/.test(name))
    .sort()
    .map((name) => join(folder, name));
}
