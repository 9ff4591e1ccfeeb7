/**
 * Reads and writes libpq's `key=value` connection strings, and writes its password file, for standbys and tools. No
 * library handles these formats correctly.
 */
import { dirname } from 'node:path';
import { makePrivateFolder, readIfThere, replaceWithoutSync } from '../../base/files.ts';
import type { Upstream } from '../../core/model/model.ts';
import { applicationName } from '../../core/model/names.ts';
import type { Credentials } from '../options.ts';
import { PostgresError } from '../postgres.ts';

/** The TLS keywords from a user's `authentication` section, in output order. */
const SSL_KEYWORDS = [
  'sslcert',
  'sslkey',
  'sslpassword',
  'sslrootcert',
  'sslcrl',
  'sslcrldir',
] as const;

/** Values with spaces, quotes or backslashes are quoted, and so is the empty one. */
export function quoteConninfo(value: string): string {
  if (value !== '' && !/[\s'\\]/.test(value)) return value;
  return `'${value.replace(/['\\]/g, '\\$&')}'`;
}

export function formatConninfo(pairs: readonly (readonly [string, string])[]): string {
  return pairs.map(([key, value]) => `${key}=${quoteConninfo(value)}`).join(' ');
}

/** @throws PostgresError the connection string is invalid */
export function parseConninfo(text: string): Map<string, string> {
  const found = new Map<string, string>();
  const pattern =
    /\s*([a-z_]+)\s*=\s*(?:'((?:[^'\\]|\\[\s\S])*)'|((?:[^\s'\\]|\\[\s\S])*))(?=\s|$)/y;
  let at = 0;
  while (text.slice(at).trim() !== '') {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    if (match === null)
      throw new PostgresError('invalid connection string: expected key=value pairs');
    found.set(match[1] as string, (match[2] ?? match[3] ?? '').replace(/\\([\s\S])/g, '$1'));
    at = pattern.lastIndex;
  }
  return found;
}

/** The `primary_conninfo` of a standby that follows `upstream`, with the keywords in Patroni's order. */
export function primaryConninfo(
  name: string,
  upstream: Upstream,
  user: Credentials,
  pgpassPath: string,
  majorVersion: number,
): string {
  return formatConninfo([
    ['dbname', 'postgres'],
    ['user', user.username],
    ...(user.password === undefined ? [] : [['passfile', pgpassPath] as const]),
    ['host', upstream.host],
    ['port', String(upstream.port)],
    ['sslmode', user.sslmode ?? 'prefer'],
    ...sslKeywords(user),
    ['application_name', applicationName(name)],
    ['gssencmode', user.gssencmode ?? 'prefer'],
    ['channel_binding', user.channel_binding ?? 'prefer'],
    ...(majorVersion >= 17 ? [['sslnegotiation', user.sslnegotiation ?? 'postgres'] as const] : []),
    ...environmentOverrides(user),
  ]);
}

/**
 * libpq takes missing keywords from the environment, where a password beats the password file and an address beats
 * `host`. Even an empty keyword prevents that, so the variables can stay set for archive_command and scripts.
 */
function environmentOverrides(user: Credentials): (readonly [string, string])[] {
  const { PGSERVICE, PGPASSWORD, PGHOSTADDR, PGTARGETSESSIONATTRS } = process.env;
  const words: [string, string][] = [];
  if ((PGSERVICE || PGPASSWORD) && user.password !== undefined) words.push(['password', '']);
  if (PGSERVICE || PGHOSTADDR) words.push(['hostaddr', '']);
  if (PGSERVICE || PGTARGETSESSIONATTRS) words.push(['target_session_attrs', 'any']);
  return words;
}

function sslKeywords(user: Credentials): (readonly [string, string])[] {
  return SSL_KEYWORDS.flatMap((word) => {
    const value = user[word];
    return value === undefined ? [] : [[word, value] as const];
  });
}

/** Connection details for a PostgreSQL tool. The DSN has no secrets, because command lines are public. */
export interface ToolLogin {
  readonly dsn: string;
  /** The variables that name the files with the secrets. */
  readonly env: Readonly<Record<string, string>>;
}

/** The entry in the service file next to the password file. libpq reads sslpassword from no other file. */
const SERVICE = 'tenure';

/**
 * Writes the files that hold the secrets.
 * @throws PostgresError a secret cannot be represented in such a file
 */
export async function toolLogin(
  pgpassPath: string,
  database: string,
  user: Credentials,
  upstream: Pick<Upstream, 'host' | 'port'>,
  more: readonly (readonly [string, string])[] = [],
): Promise<ToolLogin> {
  await writePgpass(pgpassPath, upstream.host, upstream.port, user);
  const dsn = toolConninfo(database, user, upstream, more);
  const env = { PGPASSFILE: pgpassPath };
  const { sslpassword } = user;
  if (sslpassword === undefined) return { dsn, env };
  if (/[\r\n\0]|\s$/.test(sslpassword)) {
    throw new PostgresError(
      `sslpassword of ${user.username} ends with whitespace or contains a line break`,
    );
  }
  const file = `${pgpassPath}.service`;
  const text = `[${SERVICE}]\nsslpassword=${sslpassword}\n`;
  if ((await readIfThere(file)) !== text) await replaceWithoutSync(file, text, 0o600);
  return { dsn: `${dsn} service=${SERVICE}`, env: { ...env, PGSERVICEFILE: file } };
}

/** Returns a connection string without secrets. */
export function toolConninfo(
  database: string,
  user: Credentials,
  upstream: Pick<Upstream, 'host' | 'port'>,
  more: readonly (readonly [string, string])[] = [],
): string {
  const given = (word: 'sslmode' | 'gssencmode' | 'channel_binding' | 'sslnegotiation') => {
    const value = user[word];
    return value === undefined ? [] : [[word, value] as const];
  };
  return formatConninfo([
    ['dbname', database],
    ['user', user.username],
    ['host', upstream.host],
    ['port', String(upstream.port)],
    ...given('sslmode'),
    ...sslKeywords(user).filter(([word]) => word !== 'sslpassword'),
    ...given('gssencmode'),
    ...given('channel_binding'),
    ...given('sslnegotiation'),
    ...environmentOverrides(user),
    ...more,
  ]);
}

/** One entry without a newline, as Patroni writes it. libpq matches a socket directory as `localhost`. */
export function pgpassEntry(host: string, port: number, user: Credentials): string {
  const escaped = (text: string): string => text.replace(/[\\:]/g, '\\$&');
  const address = host.startsWith('/') ? 'localhost' : host;
  return [escaped(address), port, '*', escaped(user.username), escaped(user.password ?? '')].join(
    ':',
  );
}

/**
 * Writes the password file for the next connection, unless the user has no password.
 * @throws PostgresError the password cannot be represented in such a file
 */
export async function writePgpass(
  path: string,
  host: string,
  port: number,
  user: Credentials,
): Promise<void> {
  if (user.password === undefined) return;
  if (/[\r\n\0]/.test(user.password)) {
    throw new PostgresError(`the password of ${user.username} contains a line break`);
  }
  const entry = pgpassEntry(host, port, user);
  // The file is checked before each use, so it needs no fsync, which would delay waiting clients.
  if ((await readIfThere(path)) === entry) return;
  // A directory below /tmp or /run disappears at a reboot.
  await makePrivateFolder(dirname(path));
  await replaceWithoutSync(path, entry, 0o600);
}
