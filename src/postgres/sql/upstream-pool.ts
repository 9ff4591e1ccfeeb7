/**
 * Keeps connections to other servers open briefly. During a switchover the leader polls its candidates while clients
 * wait, and connecting takes longer than the query (F3, F4).
 */
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import { BRIEF_KEEP_MS, type UpstreamQueryOptions } from '../postgres.ts';
import { type Session, sqlState } from './session.ts';
import { type Query, SessionPool } from './session-pool.ts';
import {
  askForTablespaces,
  askUpstream,
  failureAt,
  hasWalQuery,
  PRIMARY_FACTS_SQL,
  parsePrimaryFacts,
  replicationSession,
  sqlSession,
  type UpstreamLogin,
} from './upstream.ts';

const TOO_MANY_CONNECTIONS = '53300';
const SESSIONS = { replication: replicationSession, sql: sqlSession };

/** Every `timeoutMs` here limits one query, so that a distant server is not mistaken for an unresponsive one. */
export class Upstreams {
  readonly #asker: UpstreamLogin;
  readonly #pool: SessionPool;

  constructor(asker: UpstreamLogin) {
    this.#asker = asker;
    this.#pool = new SessionPool(asker.clock);
  }

  /**
   * Like {@link askUpstream}. With `walAt`, it also checks whether a primary has the WAL from there on.
   * @throws PostgresError no valid answer in `timeoutMs`
   */
  async ask(
    upstream: Upstream,
    timeoutMs: number,
    how: UpstreamQueryOptions = { waitForLogin: true },
  ): Promise<UpstreamFacts> {
    const facts = await this.#withSession('replication', upstream, timeoutMs, how, (query) =>
      askUpstream(query, upstream),
    );
    if (how.walAt === undefined || facts.inRecovery) return facts;
    const answer = await this.select(upstream, hasWalQuery(how.walAt), timeoutMs, how).catch(
      () => null,
    );
    return answer === null ? facts : { ...facts, hasWal: answer === 't' };
  }

  /**
   * Like {@link ask}, for work that needs no WAL sender: consumers may have taken all those of a primary.
   * @throws PostgresError
   */
  async askWithoutSender(
    upstream: Upstream,
    timeoutMs: number,
    how: UpstreamQueryOptions = { waitForLogin: true },
  ): Promise<UpstreamFacts> {
    try {
      return await this.ask(upstream, timeoutMs, how);
    } catch (error) {
      if (!(error instanceof Error) || sqlState(error.cause) !== TOO_MANY_CONNECTIONS) throw error;
      const answer = await this.select(upstream, PRIMARY_FACTS_SQL, timeoutMs, how).catch(
        () => null,
      );
      if (answer === null) throw error;
      return { ...parsePrimaryFacts(upstream, answer), noFreeSender: true };
    }
  }

  /**
   * The column `answer` of an SQL query that the rewind user may run.
   * @throws PostgresError
   */
  async select(
    upstream: Upstream,
    sql: string,
    timeoutMs: number,
    how: UpstreamQueryOptions,
  ): Promise<string | null> {
    const [row] = await this.#withSession('sql', upstream, timeoutMs, how, (query) => query(sql));
    return row?.answer ?? null;
  }

  /** @see askForTablespaces */
  async tablespaces(
    upstream: Upstream,
    timeoutMs: number,
    signal?: AbortSignal,
  ): Promise<readonly string[]> {
    return await askForTablespaces(this.#asker, upstream, timeoutMs, signal);
  }

  /**
   * Creates this member's slot on another server, unless it exists. A standby that starts without its slot has to wait
   * for its next connection attempt (F5).
   * @throws PostgresError
   */
  async createSlot(upstream: Upstream, slot: string, timeoutMs: number): Promise<void> {
    await this.#withSession(
      'replication',
      upstream,
      timeoutMs,
      { keepMs: BRIEF_KEEP_MS },
      async (query) => {
        if (await hasSlot(query, slot)) return;
        try {
          await query(`CREATE_REPLICATION_SLOT "${slot}" PHYSICAL RESERVE_WAL`);
        } catch (error) {
          if (sqlState(error) !== '42710') throw error;
        }
      },
    );
  }

  close(): void {
    this.#pool.close();
  }

  async #withSession<T>(
    kind: keyof typeof SESSIONS,
    upstream: Upstream,
    timeoutMs: number,
    how: UpstreamQueryOptions,
    work: (query: Query) => Promise<T>,
  ): Promise<T> {
    const key = `${kind} ${upstream.name} ${upstream.host}:${upstream.port}`;
    const create = (): Session => SESSIONS[kind](this.#asker, upstream);
    try {
      return await this.#pool.use(key, create, timeoutMs, how, work);
    } catch (error) {
      throw failureAt(upstream, error);
    }
  }
}

/** Creating an existing slot would log an ERROR on that server. This check needs PostgreSQL 15 or later. */
async function hasSlot(query: Query, slot: string): Promise<boolean> {
  const [version] = await query('SHOW server_version_num');
  if (Number(version?.server_version_num ?? 0) < 150_000) return false;
  const [found] = await query(`READ_REPLICATION_SLOT "${slot}"`);
  return (found?.slot_type ?? null) !== null;
}
