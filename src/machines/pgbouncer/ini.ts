/** Reads and changes single settings of a pgbouncer.ini that the operator may have edited. */
import { readFile } from 'node:fs/promises';
import pLimit from 'p-limit';
import { modeIfThere, readIfThere, writeAtomically, writeIfChanged } from '../../base/files.ts';

/** PgBouncer's limit on nested files. */
const DEPTH = 10;
const SETTING = /^\s*(?:([\w.*-]+)|'([^']+)')\s*=\s*(.*?)\s*$/;

export interface Assignment {
  readonly file: string;
  readonly line: string;
  readonly value: string;
}

export interface Setting extends Assignment {
  readonly section: string;
  readonly name: string;
}

/**
 * The settings and entries of `file` and of the files that it includes, in their order. Empty if there is no such file.
 * @param text replaces the content of `file`
 * @param skipped included files that are not read
 */
export async function readSettings(
  file: string,
  text?: string,
  skipped: readonly string[] = [],
): Promise<Setting[]> {
  const found: Setting[] = [];
  let section = 'pgbouncer';
  const read = async (file: string, depth: number, text?: string): Promise<void> => {
    for (const line of (text ?? (await readIfThere(file)) ?? '').split('\n')) {
      section = /^\s*\[(.*?)\]/.exec(line)?.[1] ?? section;
      const [, plain, quoted, value = ''] = SETTING.exec(line) ?? [];
      const name = plain ?? quoted;
      if (name !== undefined) found.push({ file, line, section, name, value });
      const included = /^\s*%include\s+(.*?)\s*$/.exec(line)?.[1];
      if (included !== undefined && depth < DEPTH && !skipped.includes(included))
        await read(included, depth + 1);
    }
  };
  await read(file, 0, text);
  return found;
}

/** The last assignment of each name in the section `[pgbouncer]`. */
export async function readAssignments(file: string): Promise<Map<string, Assignment>> {
  const settings = (await readSettings(file)).filter(({ section }) => section === 'pgbouncer');
  return new Map(settings.map((one) => [one.name, one]));
}

/** Replaces the lines of these assignments, with one write for each file. */
export async function replaceAssignments(
  changes: readonly (Assignment & { readonly by: string })[],
): Promise<void> {
  for (const [file, own] of Map.groupBy(changes, (one) => one.file)) {
    const lines = (await readFile(file, 'utf8'))
      .split('\n')
      .map((line) => own.find((one) => one.line === line)?.by ?? line);
    await writeAtomically(file, lines.join('\n'), (await modeIfThere(file)) ?? 0o600);
  }
}

/** Several loops of tenure-machine edit and reload PgBouncer's files, possibly at the same moment. */
export const inTurn = pLimit(1);

/** @returns whether the file changed */
export function editInTurn(path: string, change: (text: string) => string): Promise<boolean> {
  return inTurn(async () => {
    const text = await readIfThere(path);
    return text !== null && (await writeIfChanged(path, change(text), 0o600));
  });
}
