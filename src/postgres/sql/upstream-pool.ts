/**
 * Connections to other servers that are kept for a moment: a leader that hands over asks its
 * candidates again and again in the time that counts most, and connecting takes longer than the
 * question (F3, F4).
 */
import type { Upstream, UpstreamFacts } from '../../core/model/model.ts';
import { type Asking, BRIEFLY_MS } from '../postgres.ts';
import { type Session, sqlState } from './session.ts';
import { type Query, SessionPool } from './session-pool.ts';
import {
  type Asker,
  askForTablespaces,
  askUpstream,
  failureAt,
  hasWalQuestion,
  replicationSession,
  sqlSession,
} from './upstream.ts';

const SESSIONS = { replication: replicationSession, sql: sqlSession };

/** Every `timeoutMs` here limits one query, so that a distant server is not taken for a silent one. */
export class Upstreams {
  readonly #asker: Asker;
  readonly #pool: SessionPool;

  constructor(asker: Asker) {
    this.#asker = asker;
    this.#pool = new SessionPool(asker.clock);
  }

  /**
   * As {@link askUpstream}. `walAt` asks a primary for the WAL from there on as well.
   * @throws PostgresError no answer in `timeoutMs`, or one that makes no sense
   */
  async ask(
    upstream: Upstream,
    timeoutMs: number,
    how: Asking = { waitForLogin: true },
  ): Promise<UpstreamFacts> {
    const facts = await this.#converse('replication', upstream, timeoutMs, how, (query) =>
      askUpstream(query, upstream),
    );
    if (how.walAt === undefined || facts.inRecovery) return facts;
    const answer = await this.select(upstream, hasWalQuestion(how.walAt), timeoutMs, how).catch(
      () => null,
    );
    return answer === null ? facts : { ...facts, hasWal: answer === 't' };
  }

  /**
   * The column `answer` of an SQL query that the rewind user may run.
   * @throws PostgresError
   */
  async select(
    upstream: Upstream,
    sql: string,
    timeoutMs: number,
    how: Asking,
  ): Promise<string | null> {
    const [row] = await this.#converse('sql', upstream, timeoutMs, how, (query) => query(sql));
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
   * Creates our own slot on another server, so that a standby that starts next finds it: one that
   * does not waits for its next try (F5). One that is there already is as good.
   * @throws PostgresError
   */
  async createSlot(upstream: Upstream, slot: string, timeoutMs: number): Promise<void> {
    await this.#converse(
      'replication',
      upstream,
      timeoutMs,
      { keepMs: BRIEFLY_MS },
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

  async #converse<T>(
    kind: keyof typeof SESSIONS,
    upstream: Upstream,
    timeoutMs: number,
    how: Asking,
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

/** Asked first, as who creates it again leaves an ERROR in that server's log. Before PostgreSQL 15 nobody can ask. */
async function hasSlot(query: Query, slot: string): Promise<boolean> {
  const [version] = await query('SHOW server_version_num');
  if (Number(version?.server_version_num ?? 0) < 150_000) return false;
  const [found] = await query(`READ_REPLICATION_SLOT "${slot}"`);
  return (found?.slot_type ?? null) !== null;
}
