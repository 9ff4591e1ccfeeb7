/** Restricts the user's pg_hba.conf rules to the daemon's accounts and replication, for the client gate. */

/** Access to the files that pg_hba.conf refers to. `text` returns null for a missing or unreadable file. */
export interface HbaFiles {
  readonly text: (path: string) => Promise<string | null>;
  /** Files of an include_dir, in the order in which PostgreSQL reads them. */
  readonly names: (folder: string) => Promise<readonly string[]>;
  /** Resolves a name relative to the file that contains it. */
  readonly resolve: (from: string, name: string) => string;
}

interface Token {
  /** The original text, including quotes. */
  readonly raw: string;
  readonly value: string;
  /** A quoted token has no special meaning as a keyword or `@file`. */
  readonly quoted: boolean;
}

interface Field {
  readonly tokens: readonly Token[];
  /** Where the field ends in its line. */
  readonly end: number;
}

/** PostgreSQL's limit on nested files. */
const DEPTH = 10;
export const TYPES = ['local', 'host', 'hostssl', 'hostnossl', 'hostgssenc', 'hostnogssenc'];

/**
 * Returns the rules in `path` for `accounts` and for replication. Rules for other users are left out, as are rules
 * by group (`+group`) or pattern.
 * @returns null if the file does not exist
 */
export async function gateLines(
  path: string,
  accounts: readonly string[],
  files: HbaFiles,
): Promise<readonly string[] | null> {
  return await linesOf(path, { accounts, files }, 0);
}

interface Context {
  readonly accounts: readonly string[];
  readonly files: HbaFiles;
}

async function linesOf(
  path: string,
  context: Context,
  depth: number,
): Promise<readonly string[] | null> {
  const text = depth > DEPTH ? null : await context.files.text(path);
  if (text === null) return null;
  const lines: string[] = [];
  for (const line of text.replace(/\\\r?\n/g, '').split(/\r?\n/)) {
    const fields = fieldsOf(line);
    if (fields.length > 0) lines.push(...(await gateLine(line, fields, path, context, depth)));
  }
  return lines;
}

async function gateLine(
  line: string,
  fields: readonly Field[],
  path: string,
  context: Context,
  depth: number,
): Promise<readonly string[]> {
  const [type, database, user] = fields;
  const word = type?.tokens[0]?.value ?? '';
  if (word.startsWith('include')) return await included(word, fields, path, context, depth);
  // Keep an invalid line, so that PostgreSQL reports it.
  if (!TYPES.includes(word) || database === undefined || user === undefined) return [line];
  const databases = await expanded(database, path, context.files);
  const users = await expanded(user, path, context.files);
  const replication = ({ value, quoted }: Token): boolean => !quoted && value === 'replication';
  const others = databases.filter((one) => !replication(one));
  const found = accountsOf(users, context.accounts);
  const rest = line.slice(user.end);
  const written = (some: readonly string[], who: readonly string[]): readonly string[] =>
    some.length === 0 || who.length === 0
      ? []
      : [`${word} ${some.join(',')} ${who.join(',')}${rest}`];
  return [
    ...written(
      databases.some(replication) ? ['replication'] : [],
      users.map(({ raw }) => raw),
    ),
    ...written(
      others.map(({ raw }) => raw),
      found.map(quoteUser),
    ),
  ];
}

/** Quotes a user name for pg_hba.conf. */
export function quoteUser(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** The accounts that a rule's user field matches. */
function accountsOf(users: readonly Token[], accounts: readonly string[]): readonly string[] {
  if (users.some(({ value, quoted }) => !quoted && value === 'all')) return accounts;
  return accounts.filter((name) => users.some(({ value }) => value === name));
}

/** Expands an include directive (PostgreSQL 16 and later). */
async function included(
  word: string,
  fields: readonly Field[],
  path: string,
  context: Context,
  depth: number,
): Promise<readonly string[]> {
  const { files } = context;
  const name = files.resolve(path, fields[1]?.tokens[0]?.value ?? '');
  const paths = word === 'include_dir' ? await files.names(name) : [name];
  const lines = await Promise.all(paths.map((one) => linesOf(one, context, depth + 1)));
  return lines.flatMap((some) => some ?? []);
}

/** Replaces each `@file` in a field with the names in that file. */
async function expanded(
  { tokens }: Pick<Field, 'tokens'>,
  path: string,
  files: HbaFiles,
  depth = 0,
): Promise<readonly Token[]> {
  const found: Token[] = [];
  for (const token of tokens) {
    if (token.quoted || !token.value.startsWith('@') || token.value === '@') {
      found.push(token);
      continue;
    }
    const other = files.resolve(path, token.value.slice(1));
    const text = depth > DEPTH ? null : await files.text(other);
    const inside = (text ?? '').split(/\r?\n/).flatMap(fieldsOf);
    for (const field of inside) found.push(...(await expanded(field, other, files, depth + 1)));
  }
  return found;
}

/** Splits a line as PostgreSQL does: whitespace ends a field unless it follows a comma. */
export function fieldsOf(line: string): readonly Field[] {
  const fields: { tokens: Token[]; end: number }[] = [];
  const next = /[\s,]*((?:"[^"]*"?|[^\s,"#])+)(,?)/y;
  let joined = false;
  for (;;) {
    const match = next.exec(line);
    if (match === null) return fields;
    const raw = match[1] as string;
    const value = raw.replace(/"((?:[^"]|"")*)"?/g, (_all, inner: string) =>
      inner.replaceAll('""', '"'),
    );
    const token = { raw, value, quoted: raw.startsWith('"') };
    const end = next.lastIndex - (match[2] as string).length;
    const last = fields.at(-1);
    if (joined && last !== undefined) {
      last.tokens.push(token);
      last.end = end;
    } else fields.push({ tokens: [token], end });
    joined = match[2] === ',';
  }
}
