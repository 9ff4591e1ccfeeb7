/** A pg client whose errors say whether the failed query may have been committed. */

import pg, { type ClientConfig, type QueryConfig, type QueryResult } from 'pg';
import { addressOf } from './addresses.ts';
import { describe, NotCommittedError, OutcomeUnknownError } from './errors.ts';
import { endsTransaction, hidesWarnings, isRollback, mayCommit } from './statements.ts';

type Callback = (error: Error | null, result?: QueryResult) => void;
type Query = string | (QueryConfig & { rows?: number; submit?: unknown; callback?: Callback });
export type TextRow = Readonly<Record<string, string | null>>;

/** Keeps the application's type parsers away from the client's own queries. */
const AS_TEXT = { getTypeParser: () => String };
const ADMIN_SHUTDOWN = '57P01';

export class Connection extends pg.Client {
  /** Assigned by pg.Pool at each checkout. */
  declare release: (destroy?: Error | boolean) => void;
  /** When it was last returned to its pool, on the monotonic clock. */
  idleSince = -Infinity;
  /** Counts the queries sent that may have committed something. */
  possibleCommits = 0;
  readonly #readOnly: boolean;
  #pending = 0;
  /** Whether the pending queries are known to run in a transaction block. */
  #pendingInTransaction = false;
  #status = 'I';
  #lost: Error | undefined;
  /** The error of a query that may have committed when the connection was lost. */
  #unknownOutcome: OutcomeUnknownError | undefined;
  #cancelledWait: OutcomeUnknownError | undefined;
  #onIdle: (() => void) | undefined;

  constructor(config: ClientConfig, readOnly: boolean) {
    super(config);
    this.#readOnly = readOnly;
    // Older versions of pg have no getTransactionStatus().
    this.connection.on('readyForQuery', ({ status }: { status: string }) => {
      this.#status = status;
    });
    this.on('error', (error) => {
      // A copy, because pg.Pool attaches the client, with its credentials, to the original.
      this.#lost ??= new Error(describe(error));
    });
    this.on('notice', ({ routine, code }) => {
      // Message and severity are translated; the name of the C function is not. Its DEBUG messages
      // have code 00000, and after ADMIN_SHUTDOWN the server closes the connection.
      if (routine === 'SyncRepWaitForLSN' && code !== '00000' && code !== ADMIN_SHUTDOWN)
        this.#waitCancelled();
    });
  }

  get lost(): boolean {
    return this.#lost !== undefined;
  }

  /** Whether the server's last answer left a transaction block open. */
  get inTransaction(): boolean {
    return this.#status !== 'I';
  }

  /** Closes the socket without waiting for the server, which fails all pending queries. */
  destroy(why: string): void {
    this.#lost ??= new Error(why);
    this.connection.stream.destroy();
  }

  /** Calls `then` as soon as no query is pending. */
  whenIdle(then: () => void): void {
    if (this.#pending === 0) then();
    else this.#onIdle = then;
  }

  /** The first row of one of the client's own queries, which change nothing. */
  async inspect(text: string, timeoutMillis: number): Promise<TextRow> {
    const query = { text, types: AS_TEXT, query_timeout: timeoutMillis };
    return (await this.run(query, undefined, true)).rows[0] ?? {};
  }

  run(query: Query, values?: unknown, readOnly: boolean = this.#readOnly): Promise<QueryResult> {
    return new Promise((resolve, reject) => {
      this.#send(query, values, readOnly, (error, result) =>
        error ? reject(error) : resolve(result as QueryResult),
      );
    });
  }

  /** Takes all forms of pg's method. `never` is the one return type that fits all its overloads. */
  override query(...args: unknown[]): never {
    const [query, values] = args as [Query | undefined, unknown];
    const config = typeof query === 'string' ? undefined : query;
    if (query === undefined || query === null || config?.submit) {
      if (mayCommit(config?.text ?? '', this.inTransaction)) this.possibleCommits += 1;
      return Reflect.apply(super.query, this, args) as never;
    }
    const callback =
      args.find((arg): arg is Callback => typeof arg === 'function') ?? config?.callback;
    if (callback === undefined) return this.run(query, values).catch(rethrowWithCaller) as never;
    return this.#send(
      query,
      values === callback ? undefined : values,
      this.#readOnly,
      callback,
    ) as never;
  }

  #send(query: Query, values: unknown, readOnly: boolean, callback: Callback): void {
    const config: Exclude<Query, string> = typeof query === 'string' ? { text: query } : query;
    const { text, callback: ownCallback } = config;
    if (this.#lost !== undefined) {
      // Kysely and Drizzle follow a failed COMMIT with ROLLBACK, and report only the second error.
      const earlier = isRollback(text) ? this.#unknownOutcome : undefined;
      process.nextTick(callback, earlier ?? this.#failure('connection_lost', false, this.#lost));
      return;
    }
    // The status is out of date behind a pending query, which may end the transaction.
    if (this.#pending === 0) this.#pendingInTransaction = this.inTransaction;
    const commits = !readOnly && mayCommit(text, this.#pendingInTransaction);
    this.#pendingInTransaction &&= !endsTransaction(text);
    if (commits) this.possibleCommits += 1;
    this.#pending += 1;

    const finish: Callback = (error, result) => {
      const outcome = this.#cancelledWait ?? error;
      this.#cancelledWait = undefined;
      this.#pending -= 1;
      callback(outcome, outcome ? undefined : result);
      if (this.#pending > 0) return;
      const onIdle = this.#onIdle;
      this.#onIdle = undefined;
      onIdle?.();
    };
    let answered = false;
    super.query(
      query as string,
      values as unknown[],
      (error: Error | null, result: QueryResult) => {
        // pg calls back twice when it cannot serialize a value.
        if (answered) return;
        answered = true;
        if (error) this.#classify(error, query, commits, finish);
        else if (hidesWarnings(text))
          void super.query('SET client_min_messages = warning', () => finish(null, result));
        else finish(null, result);
      },
    );
    // Older versions of pg store the callback in the caller's object, which may be used again.
    if (config.callback !== ownCallback) Object.assign(config, { callback: ownCallback });
  }

  #classify(error: Error, query: Query, commits: boolean, finish: Callback): void {
    if (this.#lost !== undefined) {
      finish(this.#failure('connection_lost', commits, this.#lost));
    } else if (error instanceof pg.DatabaseError) {
      const paged = typeof query !== 'string' && Boolean(query.rows);
      // Only ReadyForQuery proves that the statement was rolled back: FATAL can follow a commit.
      const survived = (): void => {
        this.off('end', ended);
        // If the commit failed, pg had sent its Sync too, and a second ReadyForQuery will follow.
        if (paged && commits) this.destroy('a query with `rows` failed');
        finish(error);
      };
      const ended = (): void => finish(this.#failure('connection_lost', commits, error));
      this.connection.once('readyForQuery', survived);
      this.once('end', ended);
      // With `rows`, pg sends no Sync after an error, so the server would never become ready.
      if (paged) this.connection.sync();
    } else if (error.message === 'Query read timeout') {
      this.destroy('a query timed out');
      finish(this.#failure('query_timeout', commits, error));
    } else if (error.message === 'Connection terminated') {
      finish(this.#failure('connection_lost', commits, error));
    } else {
      finish(error);
    }
  }

  #failure(reason: 'connection_lost' | 'query_timeout', commits: boolean, cause: Error): Error {
    const server = addressOf(this);
    const detail =
      reason === 'query_timeout'
        ? `${server} did not answer in time`
        : `the connection to ${server} was lost (${cause.message})`;
    if (!commits) return new NotCommittedError(reason, detail, cause);
    this.#unknownOutcome = new OutcomeUnknownError(reason, detail, cause);
    return this.#unknownOutcome;
  }

  #waitCancelled(): void {
    const error = new OutcomeUnknownError(
      'sync_wait_cancelled',
      `the wait for synchronous replication was cancelled; the transaction is committed on ${addressOf(this)}, but a failover may lose it`,
    );
    if (this.#pending > 0) this.#cancelledWait = error;
    // A cursor or COPY stream is running, which only a connection error can fail.
    else this.connection.emit('error', error);
  }
}

/** Like pg, replaces a stack trace that ends in a socket event by one that leads to the caller. */
export function rethrowWithCaller(error: Error): never {
  Error.captureStackTrace(error, rethrowWithCaller);
  throw error;
}
