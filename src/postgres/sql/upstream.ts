/** Queries another server for its identity, timeline history and available WAL. */

import { isAbsolute } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { hostPort } from '../../core/model/address.ts';
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import type { Credentials } from '../options.ts';
import { PostgresError } from '../postgres.ts';
import { parseHistory } from '../wal/history.ts';
import { clientConfig } from './connect.ts';
import {
  DEFAULT_LOGIN_MS,
  type Destination,
  isLoginRejected,
  type Row,
  Session,
} from './session.ts';
import type { Query } from './session-pool.ts';

export interface Identified {
  readonly systemIdentifier: string;
  readonly timeline: number;
  /** The flush LSN of a primary, or the replay LSN of a standby. */
  readonly lsn: number;
}

/** @throws PostgresError the row is not a result of IDENTIFY_SYSTEM */
export function parseIdentity(row: Row | undefined): Identified {
  const { systemid, timeline, xlogpos } = row ?? {};
  if (!systemid || !timeline || !xlogpos) throw new PostgresError('IDENTIFY_SYSTEM: empty answer');
  return { systemIdentifier: systemid, timeline: Number(timeline), lsn: parseLsn(xlogpos) };
}

/** The credentials and settings for connections to other servers. */
export interface UpstreamLogin {
  readonly clock: Clock;
  readonly replication: Credentials;
  readonly superuser: Credentials;
  readonly rewind?: Credentials | undefined;
  readonly database: string;
  /** Limit for one login, ms. */
  readonly loginMs?: number;
}

/** Creates a session that connects on first use. */
export function replicationSession(asker: UpstreamLogin, upstream: Upstream): Session {
  return new Session({
    clock: asker.clock,
    loginMs: () => asker.loginMs ?? DEFAULT_LOGIN_MS,
    target: async () => ({
      ...clientConfig(upstream, asker.replication, asker.database),
      replication: 'true',
      // Leaves recovery as the only reason for a read-only transaction: see askUpstream.
      options: '-c default_transaction_read_only=off',
    }),
  });
}

/**
 * Creates a session that logs in as the rewind user, since pg_hba need not admit the superuser from other nodes. It
 * falls back to the superuser if there is no rewind user or that user is rejected.
 */
export function sqlSession(asker: UpstreamLogin, upstream: Upstream): Session {
  let rejected = false;
  return new Session({
    clock: asker.clock,
    loginMs: () => asker.loginMs ?? DEFAULT_LOGIN_MS,
    target: async () => {
      const user = (rejected ? null : asker.rewind) ?? asker.superuser;
      rejected = false;
      return clientConfig(upstream, user, asker.database);
    },
    otherwise: (error) => {
      rejected = asker.rewind !== undefined && isLoginRejected(error);
      return rejected;
    },
  });
}

/**
 * IDENTIFY_SYSTEM, TIMELINE_HISTORY, and whether it is in recovery.
 * @param query on a {@link replicationSession}
 */
export async function askUpstream(query: Query, { name }: Upstream): Promise<UpstreamFacts> {
  // This comes first, so that a promotion between the queries never yields a primary on the old timeline. PostgreSQL 13
  // lacks in_hot_standby.
  const [mode] = await query('SHOW transaction_read_only');
  const inRecovery = mode?.transaction_read_only !== 'off';
  const identity = parseIdentity((await query('IDENTIFY_SYSTEM'))[0]);
  // The first timeline has no history, and asking for it is an error.
  const file =
    identity.timeline > 1 ? (await query(`TIMELINE_HISTORY ${identity.timeline}`))[0]?.content : '';
  return { name, ...identity, history: parseHistory(file ?? ''), inRecovery };
}

/** What {@link askUpstream} returns, for an ordinary connection of the rewind user. It fails on a standby. */
export const PRIMARY_FACTS_SQL = `SELECT json_build_object('systemid', system_identifier::text,
    'timeline', ('x' || timeline)::bit(32)::bigint::text, 'xlogpos', lsn,
    'history', CASE WHEN timeline > '00000001'
      THEN encode(pg_read_binary_file('pg_wal/' || timeline || '.history'), 'base64') END)::text AS answer
  FROM pg_control_system(), pg_current_wal_flush_lsn() AS lsn, left(pg_walfile_name(lsn), 8) AS timeline`;

export function parsePrimaryFacts({ name }: Upstream, answer: string): UpstreamFacts {
  const row = JSON.parse(answer) as Row;
  const history = parseHistory(Buffer.from(row.history ?? '', 'base64').toString());
  return { name, ...parseIdentity(row), history, inRecovery: false };
}

/**
 * Builds a query for whether a primary still has the segment that contains `lsn`, on any timeline. It is also true if
 * nothing was written after `lsn`, because at a segment boundary the next file may not exist yet.
 */
export function hasWalQuery(lsn: number): string {
  // A position at the beginning of a segment would name the one before it.
  const segment = `right(pg_walfile_name('${formatLsn(lsn + 1)}'), 16)`;
  const written = `pg_current_wal_lsn() <= '${formatLsn(lsn)}'`;
  const files = `pg_ls_dir('pg_wal', true, false) AS name`;
  return `SELECT ${written} OR EXISTS (SELECT FROM ${files} WHERE right(name, 16) = ${segment}) AS answer`;
}

/**
 * Returns the tablespace directories, which a clone also fills unless they are remapped.
 * @throws PostgresError also when neither the rewind user nor the superuser may connect from here
 */
export async function askForTablespaces(
  asker: UpstreamLogin,
  upstream: Upstream,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<readonly string[]> {
  const question = `SELECT json_agg(pg_tablespace_location(oid)) AS answer FROM pg_tablespace`;
  using session = sqlSession(asker, upstream);
  try {
    const [row] = await session.query(question, timeoutMs, { signal });
    const found: unknown = JSON.parse(row?.answer ?? '[]');
    const paths = Array.isArray(found) ? found : [];
    return paths.filter((path): path is string => typeof path === 'string' && isAbsolute(path));
  } catch (error) {
    throw failureAt(upstream, error);
  }
}

/**
 * Runs one query on a new connection and returns its column `answer`.
 * @param timeoutMs for the login, and again for the query
 * @throws PostgresError
 */
export async function queryOnce(
  clock: Clock,
  config: Destination,
  timeoutMs: number,
  question: string,
): Promise<string | null> {
  using session = new Session({ clock, loginMs: () => timeoutMs, target: async () => config });
  try {
    return (await session.query(question, timeoutMs))[0]?.answer ?? null;
  } catch (error) {
    throw failureAt(config, error);
  }
}

/** Names the server, unless the message does already. */
export function failureAt({ host = '', port = 0 }: Destination, cause: unknown): PostgresError {
  const [server, why] = [`${hostPort(host, port)}: `, messageOf(cause)];
  return new PostgresError(why.startsWith(server) ? why : server + why, { cause });
}
