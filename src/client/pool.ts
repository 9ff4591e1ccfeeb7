/** A pg.Pool for one server that checks doubtful connections and can be abandoned at any moment. */
import type { EventEmitter } from 'node:events';
import pg from 'pg';
import { Connection } from './connection.ts';
import { NotCommittedError, queueFull } from './errors.ts';
import { clientConfigOf, type Settings } from './options.ts';
import type { PreferredTls } from './tls.ts';
import type { ServerInfo } from './types.ts';

/** A connection that was idle for longer is checked before use, while a retry is still safe. */
const TRUSTED_IDLE_MILLIS = 1000;
const CONNECT_TIMEOUT_MILLIS = 10_000;
const FORWARDED_EVENTS = ['connect', 'acquire', 'release', 'remove', 'error'] as const;

export class Pool {
  readonly #pool: pg.Pool;
  readonly #settings: Settings;
  readonly #readOnly: boolean;
  readonly #tls: PreferredTls;
  readonly #connections = new Set<Connection>();
  readonly #waiting = new Set<(error: Error) => void>();
  #lastLossAt = -Infinity;

  constructor(
    server: ServerInfo,
    settings: Settings,
    readOnly: boolean,
    events: EventEmitter,
    tls: PreferredTls,
  ) {
    this.#tls = tls;
    this.#settings = settings;
    this.#readOnly = readOnly;
    const track = (connection: Connection): void => {
      this.#connections.add(connection);
      connection.once('end', () => this.#connections.delete(connection));
      connection.once('error', () => {
        this.#lastLossAt = performance.now();
      });
    };
    class PooledConnection extends Connection {
      constructor() {
        const config = tls.applyTo(clientConfigOf(settings, server));
        config.connectionTimeoutMillis ||= CONNECT_TIMEOUT_MILLIS;
        // Reads are repeated freely, so they must not write on a primary either.
        if (readOnly) config.options = `${config.options} -c default_transaction_read_only=on`;
        super(config, readOnly);
        track(this);
      }
    }
    this.#pool = new pg.Pool({ log: settings.pool.log, Client: PooledConnection });
    // Inherited, because applications change `pool.options.max` and the like at run time.
    this.#pool.options = Object.create(settings.pool, {
      host: { value: server.host },
      port: { value: server.port },
    });
    for (const name of FORWARDED_EVENTS) {
      this.#pool.on(name, (...args: unknown[]) => {
        // Every switchover ends idle connections, so an `error` without a listener must not throw.
        if (events.listenerCount(name) > 0) events.emit(name, ...args);
      });
    }
  }

  get counts(): Record<'connections' | 'idleConnections' | 'expired' | 'waiting', number> {
    return {
      connections: this.#pool.totalCount,
      idleConnections: this.#pool.idleCount,
      expired: this.#pool.expiredCount,
      waiting: this.#waiting.size,
    };
  }

  acquire(): Promise<Connection> {
    return new Promise((resolve, reject) => {
      const { maxWaiting } = this.#settings;
      if (this.#pool.waitingCount - this.#pool.idleCount >= maxWaiting) throw queueFull(maxWaiting);
      this.#waiting.add(reject);
      const fail = (error: unknown): void => {
        this.#waiting.delete(reject);
        reject(error);
      };
      const deliver = (connection: Connection): void => {
        if (this.#waiting.delete(reject)) resolve(connection);
        else connection.release();
      };
      this.#tls
        .either(() => this.#connect())
        .then((client) => {
          if (this.#trusts(client)) deliver(client);
          else this.#check(client).then(deliver, fail);
        }, fail);
    });
  }

  #connect(): Promise<Connection> {
    return new Promise((resolve, reject) => {
      this.#pool.connect((error, client) =>
        client instanceof Connection ? resolve(client) : reject(error),
      );
    });
  }

  #trusts({ idleSince }: Connection): boolean {
    return idleSince > this.#lastLossAt && performance.now() - idleSince < TRUSTED_IDLE_MILLIS;
  }

  /** A demotion ends all sessions, so one that has passed this check never finds itself on a standby. */
  async #check(connection: Connection): Promise<Connection> {
    try {
      const { standby } = await connection.inspect(
        'SELECT pg_is_in_recovery() AS standby',
        this.#settings.checkTimeoutMillis,
      );
      if (this.#readOnly || standby === 'f') return connection;
      throw new NotCommittedError('connection_lost', 'the server has been demoted');
    } catch (error) {
      connection.release(true);
      throw error;
    }
  }

  /** Fails the calls that have no connection yet, so that they can go to another server. */
  rejectWaiting(why: string): void {
    for (const reject of this.#waiting) reject(new NotCommittedError('connection_lost', why));
    this.#waiting.clear();
  }

  destroy(why: string): void {
    this.rejectWaiting(why);
    // Sends Terminate on the idle connections. A frozen server would never confirm it.
    this.#pool.end(() => {});
    for (const connection of this.#connections) connection.destroy(why);
  }
}

/** Returns a connection to its pool. One that is still in a transaction is closed instead. */
export function release(
  connection: Connection,
  toPool: Connection['release'] = connection.release,
  error?: Error | boolean,
): void {
  connection.idleSince = performance.now();
  toPool(connection.lost || connection.inTransaction ? error || true : error);
}
