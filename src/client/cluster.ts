/** The pg.Pool that an application uses. It holds no connection itself: each server has its own pools. */
import {
  Pool as PgPool,
  type PoolClient,
  type QueryArrayConfig,
  type QueryArrayResult,
  type QueryConfig,
  type QueryResult,
  type QueryResultRow,
  type Submittable,
} from 'pg';
import { type Callback, callBack } from './callbacks.ts';
import { type Budget, Dispatcher, type Work } from './dispatcher.ts';
import { isConnectionLoss, NotCommittedError } from './errors.ts';
import { CALL_RULES, READ_RULES, type Settings, settingsOf, WRITE_RULES } from './options.ts';
import type { Pool } from './pool.ts';
import { exposeOptions, refuseUseAsConfig } from './pool-config.ts';
import { isSubmittable, parseCall, runStatement, runSubmittable } from './query.ts';
import { positionWork, ReadWork } from './read.ts';
import { transactionWork } from './transaction.ts';
import type {
  CallOptions,
  ClusterEvents,
  ClusterMetrics,
  ClusterOptions,
  ClusterStatus,
  PoolEvents,
  ReadOptions,
  TransactionCallback,
  WriteOptions,
} from './types.ts';
import { integer, validate } from './validation.ts';

type Values = readonly unknown[];
type Events = ClusterEvents & PoolEvents;
type Subscribe<This> = <Name extends keyof Events>(
  event: Name,
  listener: (...args: Events[Name]) => void,
) => This;
/** pg's own signature of on(), without which the class is not assignable to pg.Pool. */
type PgSubscribe<This> = <Name extends keyof PoolEvents>(
  event: Name,
  listener: Name extends 'error' | 'release'
    ? (error: Error, client: PoolClient) => void
    : (client: PoolClient) => void,
) => This;
type ConnectCallback = (
  error: Error | undefined,
  client: PoolClient | undefined,
  done: PoolClient['release'],
) => void;

/** Drizzle recognizes a pool from another copy of pg by "Pool" in the name of its class. */
export class ClusterPool extends PgPool {
  declare on: Subscribe<this> & PgSubscribe<this>;
  declare once: Subscribe<this>;
  declare addListener: Subscribe<this>;
  readonly #settings: Settings;
  readonly #dispatcher: Dispatcher;
  readonly #counters = { queries: 0, transactions: 0, replicaReads: 0, primaryReads: 0 };
  readonly #writePool = (): Pool | undefined => this.#dispatcher.topology.primary?.pool('write');

  constructor(options: ClusterOptions) {
    const settings = settingsOf(options);
    super(settings.pool);
    this.#settings = { ...settings, pool: this.options };
    this.#dispatcher = new Dispatcher(this.#settings, this);
    exposeOptions(this.options, () => this.#dispatcher.topology.primary?.info);
    refuseUseAsConfig(this);
    // pg's types declare these as fields, which a subclass cannot override with accessors.
    Object.defineProperties(this, {
      totalCount: { get: () => this.#total('connections') },
      idleCount: { get: () => this.#total('idleConnections') },
      expiredCount: { get: () => this.#total('expired') },
      waitingCount: { get: () => this.#dispatcher.held + this.#total('waiting') },
      ending: { get: () => this.#dispatcher.closed },
      ended: { get: () => this.#dispatcher.ended },
    });
  }

  /** Runs a query on the primary. Once sent, it is repeated only if it is marked idempotent. */
  override query<T extends Submittable>(query: T): T;
  override query<Row extends unknown[] = unknown[]>(
    query: QueryArrayConfig & WriteOptions,
    values?: Values | WriteOptions,
    options?: WriteOptions,
  ): Promise<QueryArrayResult<Row>>;
  override query<Row extends QueryResultRow = QueryResultRow>(
    query: string | (QueryConfig & WriteOptions),
    values?: Values | WriteOptions,
    options?: WriteOptions,
  ): Promise<QueryResult<Row>>;
  override query<Row extends unknown[] = unknown[]>(
    query: QueryArrayConfig & WriteOptions,
    callback: (error: Error, result: QueryArrayResult<Row>) => void,
  ): void;
  override query<Row extends QueryResultRow = QueryResultRow>(
    query: string | (QueryConfig & WriteOptions),
    callback: (error: Error, result: QueryResult<Row>) => void,
  ): void;
  override query<Row extends QueryResultRow = QueryResultRow>(
    query: string | (QueryConfig & WriteOptions),
    values: Values | undefined,
    callback: (error: Error, result: QueryResult<Row>) => void,
  ): void;
  override query(...args: unknown[]): unknown {
    const callback = typeof args.at(-1) === 'function' ? args.pop() : undefined;
    const [query, values, options] = args;
    // As in pg.Pool, and unlike its types say, a submittable also gets a promise.
    const result = isSubmittable(query)
      ? this.#submit(query)
      : this.#query(query as string | QueryConfig, values, options);
    return callback ? callBack(result, callback as Callback<unknown>) : result;
  }

  #submit(query: Submittable): Promise<unknown> {
    const work: Work<unknown> = {
      pool: this.#writePool,
      run: (connection) => runSubmittable(connection, query),
      mayRepeat: () => false,
    };
    this.#counters.queries += 1;
    return this.#dispatcher.execute(work, this.#budget(undefined));
  }

  async #query(
    query: string | QueryConfig,
    values: unknown,
    options: unknown,
  ): Promise<QueryResult> {
    const call = parseCall<WriteOptions>('query', WRITE_RULES, query, values, options);
    const work: Work<QueryResult> = {
      pool: this.#writePool,
      run: (connection) => runStatement(connection, call),
      mayRepeat: (error) =>
        isConnectionLoss(error) && (call.options?.idempotent || error instanceof NotCommittedError),
    };
    this.#counters.queries += 1;
    return await this.#dispatcher.execute(work, this.#budget(call.options));
  }

  /** Runs a read-only query on a replica, or on the primary if no replica qualifies. */
  read<Row extends unknown[] = unknown[]>(
    query: QueryArrayConfig & ReadOptions,
    values?: Values | ReadOptions,
    options?: ReadOptions,
  ): Promise<QueryArrayResult<Row>>;
  read<Row extends QueryResultRow = QueryResultRow>(
    query: string | (QueryConfig & ReadOptions),
    values?: Values | ReadOptions,
    options?: ReadOptions,
  ): Promise<QueryResult<Row>>;
  async read(
    query: string | QueryConfig,
    values?: unknown,
    options?: unknown,
  ): Promise<QueryResult> {
    const call = parseCall<ReadOptions>('read', READ_RULES, query, values, options);
    const { topology } = this.#dispatcher;
    const { maxLagBytes, maxLagMillis, readYourWrites, checkTimeoutMillis } = this.#settings;
    const budget = this.#budget(call.options);
    const maxLag = {
      bytes: call.options?.maxLagBytes ?? maxLagBytes,
      millis: call.options?.maxLagMillis ?? maxLagMillis,
    };
    const position =
      (call.options?.readYourWrites ?? readYourWrites)
        ? await this.#dispatcher.execute(positionWork(topology, checkTimeoutMillis), budget)
        : undefined;
    const work = new ReadWork(topology, call, { maxLag, position, checkTimeoutMillis });
    const result = await this.#dispatcher.execute(work, budget);
    this.#counters[work.onReplica ? 'replicaReads' : 'primaryReads'] += 1;
    return result;
  }

  /** Runs the callback in a transaction on the primary: at most once, unless it is marked idempotent. */
  async transaction<T>(callback: TransactionCallback<T>, options: WriteOptions = {}): Promise<T> {
    if (typeof callback !== 'function')
      throw new TypeError('transaction: the first argument must be a function');
    validate('transaction', options, WRITE_RULES);
    this.#counters.transactions += 1;
    const work = transactionWork(this.#writePool, callback, options.idempotent ?? false);
    return await this.#dispatcher.execute(work, this.#budget(options));
  }

  /** Checks out a connection to the primary, which the caller must release. Its queries are never repeated. */
  async getClient(options: CallOptions = {}): Promise<PoolClient> {
    validate('getClient', options, CALL_RULES);
    const work: Work<PoolClient> = {
      pool: this.#writePool,
      run: async (connection) => connection,
      mayRepeat: () => false,
      keepsConnection: true,
    };
    return await this.#dispatcher.execute(work, this.#budget(options));
  }

  /** The results of the latest health checks. */
  status(): ClusterStatus {
    const status = this.#dispatcher.topology.status();
    return this.#dispatcher.closed ? { ...status, state: 'closed' } : status;
  }

  metrics(): ClusterMetrics {
    const { topology, counters } = this.#dispatcher;
    return {
      ...this.#counters,
      ...counters,
      failovers: topology.failovers,
      waiting: this.waitingCount,
      connections: this.totalCount,
      idleConnections: this.idleCount,
    };
  }

  /** Rejects new and held calls, lets running ones finish (by default for 5 s), and closes all connections. */
  async close(options: { readonly timeoutMillis?: number } = {}): Promise<void> {
    validate('close', options, { timeoutMillis: integer(0) });
    await this.#dispatcher.close(options.timeoutMillis ?? 5000);
  }

  /** pg.Pool's name for getClient(). */
  override connect(options?: CallOptions): Promise<PoolClient>;
  override connect(callback: ConnectCallback): void;
  override connect(argument?: CallOptions | ConnectCallback): unknown {
    if (typeof argument !== 'function') return this.getClient(argument);
    return callBack(this.getClient(), (error, client) =>
      argument(error, client, client?.release ?? (() => {})),
    );
  }

  /** pg.Pool's name for close(). */
  override end(): Promise<void>;
  override end(callback: () => void): void;
  override end(callback?: () => void): unknown {
    return typeof callback === 'function' ? callBack(this.close(), callback) : this.close();
  }

  #total(name: keyof Pool['counts']): number {
    return this.#dispatcher.topology.servers
      .flatMap((server) => [...server.pools.values()])
      .reduce((sum, pool) => sum + pool.counts[name], 0);
  }

  #budget(options: CallOptions | undefined): Budget {
    return { millis: options?.failoverTimeoutMillis ?? this.#settings.failoverTimeoutMillis };
  }
}

/** Returns at once and looks for the primary in the background. Throws a TypeError for a wrong option. */
export function createCluster(options: ClusterOptions): ClusterPool {
  return new ClusterPool(options);
}
