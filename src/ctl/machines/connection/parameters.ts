/** The parameters of libpq, from which the settings of most drivers are made, and their quoting. Pure. */
import { hostPort } from '../../../machines/layout.ts';
import type { Target } from './target.ts';

export type Parameters = Readonly<Record<string, string>>;

/** For each address. It is shorter than HAProxy's hold, after which libpq would try no other, and before version 17 its least value. */
export const CONNECT_SECONDS = 2;
/** For a driver that cannot set TCP_USER_TIMEOUT, but only a limit on the wait for any answer. */
export const ANSWER_SECONDS = 30;

/**
 * Otherwise a client that awaits an answer from a machine without power waits for two hours. So does the login of a
 * subscription, which ignores connect_timeout. Linux sends no keepalives while a statement is unacknowledged, so that
 * case needs tcp_user_timeout. It also replaces the count of keepalives, of which several must fit into it, and it
 * ends a COPY of which the server reads nothing, as while it waits for a lock.
 */
export const lostServer = ({ longStatements }: Target): Parameters => ({
  keepalives_idle: '4',
  keepalives_interval: '2',
  ...(longStatements ? { keepalives_count: '3' } : { tcp_user_timeout: '10000' }),
});

export const tls = ({ caFile }: Target): Parameters => ({
  sslmode: 'verify-full',
  sslrootcert: caFile,
});

/** Reads can fall back to the primary. PgBouncer refuses this option, and its read route sets the parameter itself. */
export const readOnly = ({ replicas, pooled }: Target): Parameters =>
  replicas && !pooled ? { options: '-c default_transaction_read_only=on' } : {};

export const wantedRole = ({ direct, replicas }: Target): Parameters =>
  direct ? { target_session_attrs: replicas ? 'prefer-standby' : 'read-write' } : {};

export const libpqParameters = (target: Target): Parameters => ({
  ...tls(target),
  connect_timeout: String(CONNECT_SECONDS),
  ...lostServer(target),
  ...wantedRole(target),
  ...readOnly(target),
});

/** The name that the client asks for. */
export const databaseOf = ({ route, database }: Target): string => route ?? database;

/** For a driver that does not try each address of a name in time. */
export const namesAndAddresses = ({ hosts, fallback }: Target): string[] => [
  ...new Set([...hosts, ...fallback]),
];

export const hostList = (hosts: readonly string[], port: number): string =>
  hosts.map((host) => hostPort(host, port)).join(',');

/** Also escapes the quote, so that the text can stand in a shell's quotes. */
export const escaped = (text: string): string => encodeURIComponent(text).replaceAll("'", '%27');

export const queryOf = (parameters: Parameters): string =>
  Object.entries(parameters)
    .map(([name, value]) => `${name}=${escaped(value).replaceAll('%2F', '/')}`)
    .join('&');

/** A string of JavaScript or Python. */
export const quoted = (text: string): string => `'${text.replace(/['\\]/g, '\\$&')}'`;

export const quotedList = (texts: readonly string[]): string => `[${texts.map(quoted).join(', ')}]`;
