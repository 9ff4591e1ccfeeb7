/** Reads a libpq connection URL. Errors never quote it: any part of a malformed URL may be a password. */
import { userInfo } from 'node:os';
import { SSL_MODES, VARIABLES } from '../postgres/sql/user-query.ts';
import type { Endpoint } from './connection.ts';

const DEFAULTS = {
  host: 'PGHOST',
  port: 'PGPORT',
  user: 'PGUSER',
  dbname: 'PGDATABASE',
  ...VARIABLES,
};
const PARAMETERS = [...Object.keys(DEFAULTS), 'sslpassword'];
const URL_PARTS =
  /^postgres(?:ql)?:\/\/(?:(?<user>[^:@/?]*)(?::(?<password>[^@/]*))?@)?(?<host>\[[^\]@]+\]|[^:@/?,]*)(?::(?<port>\d*))?(?:\/(?<dbname>[^?@]*))?(?:\?(?<query>[^@]*))?$/;
const MALFORMED =
  'the source URL must have the form postgresql://user@host:port/database, with one host and with special characters percent-encoded';

export function parseSourceUrl(url: string, env: NodeJS.ProcessEnv, password?: string): Endpoint {
  const groups = URL_PARTS.exec(url)?.groups;
  if (groups === undefined) throw new Error(MALFORMED);
  const { query, ...parts } = groups;
  const parameters = query ? query.split('&').map((pair) => pair.split(/=(.*)/s)) : [];
  if (parameters.some(([name = '']) => !PARAMETERS.includes(name)))
    throw new Error(
      `the source URL has an unsupported parameter; allowed: ${PARAMETERS.join(', ')}`,
    );
  const settings: Record<string, string> = Object.fromEntries(
    [
      ...Object.entries(DEFAULTS).map(([name, variable]) => [name, env[variable]]),
      ...[...Object.entries(parts), ...parameters].map(([name, value]) => [
        name,
        decode(value ?? ''),
      ]),
      ['password', password],
    ].filter(([, value]) => value),
  );
  const { host, port = '5432', dbname, user = userInfo().username, ...login } = settings;
  if (host === undefined || dbname === undefined)
    throw new Error('the source URL must name a host and a database');
  if (!/^[1-9]\d*$/.test(port) || Number(port) > 65_535)
    throw new Error('the port of the source must be a number from 1 to 65535');
  if (login.sslmode !== undefined && !SSL_MODES.includes(login.sslmode))
    throw new Error(`the sslmode of the source must be one of ${SSL_MODES.join(', ')}`);
  return {
    side: 'source',
    host: host.replace(/^\[(.*)\]$/, '$1'),
    port: Number(port),
    database: dbname,
    user: { ...login, username: user },
  };
}

function decode(text: string): string {
  if (text.includes('%00')) throw new Error(MALFORMED);
  try {
    return decodeURIComponent(text);
  } catch {
    throw new Error(MALFORMED);
  }
}
