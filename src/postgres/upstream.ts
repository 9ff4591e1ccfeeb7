/** Questions to another server over the replication protocol: who it is, what it has (C-5.14). */
import { isAbsolute } from 'node:path';
import type { Client, ClientConfig } from 'pg';
import { type Clock, within } from '../clock.ts';
import { formatLsn, parseLsn } from '../core/lsn.ts';
import type { Upstream, UpstreamFacts } from '../core/model.ts';
import { clientConfig } from './connect.ts';
import { parseHistory } from './history.ts';
import type { Credentials } from './options.ts';
import { PostgresError } from './postgres.ts';
import { type Destination, Dial, newClient, type Row, refusalOf, sqlState } from './session.ts';

/** pg knows this option, its types do not. */
type ReplicationConfig = ClientConfig & { readonly replication: 'true' | 'database' };

export type Query = (command: string) => Promise<Row[]>;

/**
 * Connects for replication, does `work`, disconnects; all of it within `timeoutMs`.
 * @throws PostgresError
 */
export async function overReplication<T>(
  clock: Clock,
  config: Destination,
  kind: 'true' | 'database',
  timeoutMs: number,
  work: (query: Query) => Promise<T>,
): Promise<T> {
  const dial = replicationDial(kind, timeoutMs);
  try {
    const conversation = async (): Promise<T> => await work(queryOn(await dial.connect(config)));
    return await within(clock, timeoutMs, 'replication connection', conversation());
  } catch (error) {
    throw new PostgresError(refusalOf(config, error), { cause: error });
  } finally {
    dial.abandon();
  }
}

export function replicationDial(kind: 'true' | 'database', connectTimeoutMs: number): Dial {
  return new Dial(({ options: _settings, ...plain }) => {
    const replication: ReplicationConfig = { ...plain, replication: kind };
    return newClient(replication, connectTimeoutMs, () => undefined);
  });
}

export function queryOn(client: Client): Query {
  return async (command) => (await client.query<Record<string, string | null>>(command)).rows;
}

export interface Identified {
  readonly systemIdentifier: string;
  readonly timeline: number;
  /** Primary: flushed. Standby: replayed. Bytes. */
  readonly lsn: number;
}

/** @throws PostgresError the answer is not IDENTIFY_SYSTEM's */
export function parseIdentity(row: Row | undefined): Identified {
  const { systemid, timeline, xlogpos } = row ?? {};
  if (!systemid || !timeline || !xlogpos) throw new PostgresError('IDENTIFY_SYSTEM: empty answer');
  return { systemIdentifier: systemid, timeline: Number(timeline), lsn: parseLsn(xlogpos) };
}

/** Who asks, and as whom. */
export interface Asker {
  readonly clock: Clock;
  readonly replication: Credentials;
  readonly superuser: Credentials;
  readonly rewind?: Credentials | undefined;
  readonly database: string;
  /** Limit for one login, ms. */
  readonly loginMs?: number;
}

/**
 * IDENTIFY_SYSTEM, TIMELINE_HISTORY, and whether it is in recovery.
 * @param converse how the questions reach it: over a connection of their own, unless one is kept
 * @throws PostgresError no answer in `timeoutMs`, or one that makes no sense
 */
export async function askUpstream(
  asker: Asker,
  upstream: Upstream,
  timeoutMs: number,
  converse: <T>(work: (query: Query) => Promise<T>) => Promise<T> = (work) =>
    overReplication(
      asker.clock,
      clientConfig(upstream, asker.replication, asker.database),
      'true',
      timeoutMs,
      work,
    ),
): Promise<UpstreamFacts> {
  const { clock, superuser, database } = asker;
  const deadline = clock.now() + timeoutMs;
  return await converse(async (query) => {
    // First: of a promotion that ends between the questions the new timeline is seen too, never the old one alone.
    const standby = await query('SHOW in_hot_standby').catch((error: unknown) => {
      if (sqlState(error) === '42704') return null;
      throw error;
    });
    const says = standby?.[0]?.in_hot_standby ?? null;
    const left = deadline - clock.now();
    const inRecovery =
      says === null
        ? await askRecovery(clock, clientConfig(upstream, superuser, database), left)
        : says === 'on';
    const identity = parseIdentity((await query('IDENTIFY_SYSTEM'))[0]);
    // The first timeline has no history, and asking for it is an error.
    const file =
      identity.timeline > 1
        ? (await query(`TIMELINE_HISTORY ${identity.timeline}`))[0]?.content
        : '';
    return { name: upstream.name, ...identity, history: parseHistory(file ?? ''), inRecovery };
  });
}

/** PostgreSQL 13 says it only to SQL. */
async function askRecovery(clock: Clock, config: Destination, timeoutMs: number): Promise<boolean> {
  return await isTrue(clock, config, timeoutMs, 'SELECT pg_is_in_recovery() AS answer');
}

/**
 * Whether a primary still has the segment with the byte at `lsn`, on whichever timeline. Where nothing has been
 * written after that it has: between two segments there may be no file for the next one yet.
 * @throws PostgresError also when the superuser may not connect from here: then it is not known
 */
export async function askForWal(
  { clock, superuser, database }: Asker,
  upstream: Upstream,
  lsn: number,
  timeoutMs: number,
): Promise<boolean> {
  // A position at the beginning of a segment would name the one before it.
  const segment = `right(pg_walfile_name('${formatLsn(lsn + 1)}'), 16)`;
  const written = `pg_current_wal_lsn() <= '${formatLsn(lsn)}'`;
  const question = `SELECT ${written} OR EXISTS (SELECT FROM pg_ls_waldir() WHERE right(name, 16) = ${segment}) AS answer`;
  return await isTrue(clock, clientConfig(upstream, superuser, database), timeoutMs, question);
}

/**
 * Folders outside of its data directory that a copy of the server fills as well, unless it is told others.
 * @throws PostgresError also when the superuser may not connect from here
 */
export async function askForTablespaces(
  { clock, superuser, database }: Asker,
  upstream: Upstream,
  timeoutMs: number,
): Promise<readonly string[]> {
  const question = `SELECT json_agg(pg_tablespace_location(oid)) AS answer FROM pg_tablespace`;
  const config = clientConfig(upstream, superuser, database);
  const found: unknown = JSON.parse((await answerTo(clock, config, timeoutMs, question)) ?? '[]');
  const paths = Array.isArray(found) ? found : [];
  return paths.filter((path): path is string => typeof path === 'string' && isAbsolute(path));
}

async function isTrue(...asked: Parameters<typeof answerTo>): Promise<boolean> {
  return (await answerTo(...asked)) === 't';
}

/**
 * One question over SQL, whose answer is a column `answer`, on a connection of its own.
 * @throws PostgresError no answer in `timeoutMs`
 */
export async function answerTo(
  clock: Clock,
  config: Destination,
  timeoutMs: number,
  question: string,
): Promise<string | null> {
  const dial = new Dial((one) => newClient(one, Math.max(1, timeoutMs), () => undefined));
  try {
    const conversation = async (): Promise<string | null> => {
      const client = await dial.connect(config);
      const { rows } = await client.query<Record<string, string | null>>(question);
      return rows[0]?.answer ?? null;
    };
    return await within(clock, Math.max(1, timeoutMs), question, conversation());
  } catch (error) {
    throw new PostgresError(refusalOf(config, error), { cause: error });
  } finally {
    dial.abandon();
  }
}
