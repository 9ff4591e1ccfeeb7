/** Converts YAML options of initdb, pg_basebackup and pg_rewind to arguments, and splits command lines. */
import type { ToolOptions } from '../options.ts';
import { PostgresError } from '../postgres.ts';

/** Options that the operator may not give, because the daemon sets them or they would break its work. */
export const INITDB_OWN: ReadonlySet<string> = new Set([
  'pgdata',
  'nosync',
  'no-sync',
  'no-sync-data-files',
  'pwfile',
  'pwprompt',
  'sync-only',
  'version',
]);
export const BASEBACKUP_OWN: ReadonlySet<string> = new Set([
  'pgdata',
  'format',
  'wal-method',
  'xlog-method',
  'xlog',
  'gzip',
  'compress',
  'version',
  'dbname',
  'host',
  'port',
  'username',
  'password',
  'no-password',
  'write-recovery-conf',
  'target',
  'create-slot',
]);
export const REWIND_OWN: ReadonlySet<string> = new Set([
  'target-pgdata',
  'source-pgdata',
  'source-server',
  'write-recovery-conf',
  'dry-run',
  'config-file',
  'no-ensure-shutdown',
  'no-sync',
  'version',
]);

/** Server-side compression only affects the transfer: pg_basebackup still writes plain files. */
export function isReserved(name: string, value: unknown, reserved: ReadonlySet<string>): boolean {
  return reserved.has(name) && !(name === 'compress' && String(value).startsWith('server-'));
}

/**
 * `[{encoding: UTF8}, 'data-checksums']` or `{encoding: UTF8, 'data-checksums': true}` as
 * `--encoding=UTF8 --data-checksums`. True and null stand for an option without a value; false
 * leaves it out.
 * @throws PostgresError one is forbidden, or is no option
 */
export function toolArguments(
  where: string,
  options: ToolOptions | undefined,
  forbidden: ReadonlySet<string>,
): string[] {
  const found: string[] = [];
  const add = (name: string, value: unknown): void => {
    const bare = name.trim().replace(/^--?/, '');
    if (!/^[A-Za-z][\w-]*$/.test(bare)) {
      throw new PostgresError(`${where}: ${JSON.stringify(name)} is not a valid option`);
    }
    if (isReserved(bare.toLowerCase(), value, forbidden)) {
      throw new PostgresError(`${where}: option ${bare} is set by Tenure and cannot be given`);
    }
    if (value === false) return;
    if (value === true || value === null || value === undefined) found.push(`--${bare}`);
    else if (typeof value === 'string' || typeof value === 'number')
      found.push(`--${bare}=${value}`);
    else throw new PostgresError(`${where}: option ${bare} must be a string, number or boolean`);
  };
  const list: readonly unknown[] = isList(options)
    ? options
    : Object.entries(options ?? {}).map(([name, value]) => ({ [name]: value }));
  for (const option of list) {
    if (typeof option === 'string') {
      const equals = option.indexOf('=');
      if (equals < 0) add(option, null);
      else add(option.slice(0, equals), option.slice(equals + 1));
    } else if (typeof option === 'object' && option !== null) {
      for (const [name, value] of Object.entries(option)) add(name, value);
    } else {
      throw new PostgresError(`${where}: ${JSON.stringify(option)} is not a valid option`);
    }
  }
  return found;
}

function isList(
  options: ToolOptions | undefined,
): options is Extract<ToolOptions, readonly unknown[]> {
  return Array.isArray(options);
}

/**
 * Splits a command line into words, treating quotes and backslashes as a shell does. Nothing is expanded.
 * @throws PostgresError a quote is not closed
 */
export function shellWords(text: string): string[] {
  const words: string[] = [];
  const pattern = /\s+|'([^']*)'|"((?:[^"\\]|\\[\s\S])*)"|\\([\s\S])|([^\s'"\\]+)/y;
  let word: string | null = null;
  while (pattern.lastIndex < text.length) {
    const match = pattern.exec(text);
    if (match === null)
      throw new PostgresError('invalid command: unclosed quote or trailing backslash');
    const [all, single, double, escaped, plain] = match;
    const part = single ?? double?.replace(/\\(["\\$`])/g, '$1') ?? escaped ?? plain;
    if (part !== undefined) word = (word ?? '') + part;
    else if (word !== null && all.trim() === '') {
      words.push(word);
      word = null;
    }
  }
  if (word !== null) words.push(word);
  return words;
}
