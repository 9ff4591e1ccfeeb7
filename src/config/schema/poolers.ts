/** The keys of the `tenure` section for PgBouncer. */

import * as z from 'zod';
import { orElse } from '../../base/errors.ts';
import type { Credentials } from '../../postgres/options.ts';
import { duration, secret } from './values.ts';

export interface PoolerUrl {
  /** A name, an address or the directory of a Unix socket. */
  readonly host: string;
  readonly port: number;
  readonly user: Credentials;
  readonly passwordFile: string | null;
  /** Empty: the daemon finds the cluster's databases. */
  readonly databases: readonly string[];
}

const FORM = 'postgresql://user@host:port/pgbouncer';
const LIST = `a list of URLs such as ${FORM}`;
const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'];
const TLS_PARAMETERS = ['sslmode', 'sslrootcert', 'sslcert', 'sslkey'];
const PARAMETERS = ['database', 'password_file', ...TLS_PARAMETERS];

/** Returns what is allowed if the text is invalid. That never quotes the text, which may hold a password. */
function parsePoolerUrl(text: string): PoolerUrl | string {
  const url = URL.parse(text);
  const parts = url && decoded([url.hostname, url.username, url.password]);
  if (!url || !parts || url.hash !== '' || !/^postgres(ql)?:$/.test(url.protocol))
    return `${FORM}, with special characters percent-encoded`;
  const [host = '', username = '', password = ''] = parts;
  const query = url.searchParams;
  if (username === '') return `a URL with a user name, as in ${FORM}`;
  if (host.includes(',')) return 'one host for each URL';
  if (Number(url.port) === 0) return `a URL with a port, as in ${FORM}`;
  if (!['', '/', '/pgbouncer'].includes(url.pathname))
    return 'the URL of the admin console, whose database is pgbouncer';
  if ([...query].some(([name, value]) => !PARAMETERS.includes(name) || !/^[^\0]+$/.test(value)))
    return `the parameters ${PARAMETERS.join(', ')}, each with a value`;
  if (query.getAll('sslmode').some((mode) => !SSL_MODES.includes(mode)))
    return `an sslmode of ${SSL_MODES.join(', ')}`;
  if (password !== '' && query.has('password_file')) return 'a password or password_file, not both';
  const tls = Object.fromEntries([...query].filter(([name]) => TLS_PARAMETERS.includes(name)));
  return {
    host: host.replace(/^\[(.*)\]$/, '$1'),
    port: Number(url.port),
    user: { ...tls, username, ...(password !== '' && { password }) },
    passwordFile: query.get('password_file'),
    databases: query.getAll('database'),
  };
}

function decoded(parts: readonly string[]): string[] | null {
  if (parts.some((part) => part.includes('%00'))) return null;
  return orElse(() => parts.map(decodeURIComponent), null);
}

const poolerUrl = z.string({ error: FORM }).transform((text, context): PoolerUrl => {
  const parsed = parsePoolerUrl(text);
  if (typeof parsed !== 'string') return parsed;
  context.addIssue({ code: 'custom', message: parsed });
  return z.NEVER;
});

export const poolerKeys = {
  poolers: z.array(poolerUrl, { error: LIST }).optional().meta({
    description:
      'Admin consoles of the PgBouncers to pause during a switchover or a restart of the primary. Default: none.',
    allowed: LIST,
  }),
  pooler_password: secret().optional().meta({
    description: 'Password for the poolers whose URL has neither a password nor password_file.',
  }),
  pooler_drain_timeout: duration(0.1).optional().meta({
    description:
      'How long open transactions may continue after PAUSE before PostgreSQL is stopped. Default: 3.',
  }),
  pooler_pause_timeout: duration(1).optional().meta({
    description:
      'How long after that a pooler is resumed even if its route leads to no primary. Default: 30.',
  }),
  pooler_route_delay: duration(0).optional().meta({
    description:
      'How long after the primary is available a route is resumed that the daemon cannot check. Default: 1.',
  }),
};
