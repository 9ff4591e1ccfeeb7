/** The object that an application uses in place of a pg.Pool. */
import { EventEmitter } from 'node:events';
import type {
  PoolClient,
  QueryArrayConfig,
  QueryArrayResult,
  QueryConfig,
  QueryResult,
  QueryResultRow,
} from 'pg';
import { type Budget, Dispatcher, type Work } from './dispatcher.ts';
import { isConnectionLoss, NotCommittedError } from './errors.ts';
import { CALL_RULES, READ_RULES, type Settings, settingsOf, WRITE_RULES } from './options.ts';
import type { Pool } from './pool.ts';
import { parseCall, runStatement } from './query.ts';
import { positionWork, ReadWork } from './read.ts';
import { transactionWork } from './transaction.ts';
import type {
  CallOptions,
  ClusterEvents,
  ClusterMetrics,
  ClusterOptions,
  ClusterStatus,
  ReadOptions,
  TransactionCallback,
  WriteOptions,
} from './types.ts';
import { integer, validate } from './validation.ts';

type Values = readonly unknown[];

export class Cluster extends EventEmitter<ClusterEvents> {
  readonly #settings: Settings;
  readonly #dispatcher: Dispatcher;
  readonly #counters = { queries: 0, transactions: 0, replicaReads: 0, primaryReads: 0 };
  readonly #writePool = (): Pool | undefined => this.#dispatcher.topology.primary?.pool('write');

  constructor(options: ClusterOptions) {
    super();
    this.#settings = settingsOf(options);
    this.#dispatcher = new Dispatcher(this.#settings, this);
  }

  /** Runs a query on the primary. Once sent, it is repeated only if it is marked idempotent. */
  query<Row extends unknown[] = unknown[]>(
    query: QueryArrayConfig & WriteOptions,
    values?: Values | WriteOptions,
    options?: WriteOptions,
  ): Promise<QueryArrayResult<Row>>;
  query<Row extends QueryResultRow = QueryResultRow>(
    query: string | (QueryConfig & WriteOptions),
    values?: Values | WriteOptions,
    options?: WriteOptions,
  ): Promise<QueryResult<Row>>;
  async query(
    query: string | QueryConfig,
    values?: unknown,
    options?: unknown,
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
    const { topology, counters, held } = this.#dispatcher;
    const pools = topology.servers.flatMap((server) => [...server.pools.values()]);
    const total = (name: keyof Pool['counts']): number =>
      pools.reduce((sum, pool) => sum + pool.counts[name], 0);
    return {
      ...this.#counters,
      ...counters,
      failovers: topology.failovers,
      waiting: held + total('waiting'),
      connections: total('connections'),
      idleConnections: total('idleConnections'),
    };
  }

  /** Rejects new and held calls, lets running ones finish (by default for 5 s), and closes all connections. */
  async close(options: { readonly timeoutMillis?: number } = {}): Promise<void> {
    validate('close', options, { timeoutMillis: integer(0) });
    await this.#dispatcher.close(options.timeoutMillis ?? 5000);
  }

  /** pg.Pool's name for getClient(). */
  connect(options?: CallOptions): Promise<PoolClient> {
    return this.getClient(options);
  }

  /** pg.Pool's name for close(). */
  end(): Promise<void> {
    return this.close();
  }

  #budget(options: CallOptions | undefined): Budget {
    return { millis: options?.failoverTimeoutMillis ?? this.#settings.failoverTimeoutMillis };
  }
}

/** Returns at once and looks for the primary in the background. Throws a TypeError for a wrong option. */
export function createCluster(options: ClusterOptions): Cluster {
  return new Cluster(options);
}
