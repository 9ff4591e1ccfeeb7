/** A pg.Pool for one server that checks doubtful connections and can be abandoned at any moment. */
import pg, { type PoolConfig } from 'pg';
import { Connection } from './connection.ts';
import { NotCommittedError, queueFull } from './errors.ts';
import type { Settings } from './options.ts';

/** A connection that was idle for longer is checked before use, while a retry is still safe. */
const TRUSTED_IDLE_MILLIS = 1000;
const CONNECT_TIMEOUT_MILLIS = 10_000;

export class Pool {
  readonly #pool: pg.Pool;
  readonly #settings: Settings;
  readonly #readOnly: boolean;
  readonly #connections = new Set<Connection>();
  readonly #waiting = new Set<(error: Error) => void>();
  #lastLossAt = -Infinity;

  constructor(config: PoolConfig, settings: Settings, readOnly: boolean) {
    this.#settings = settings;
    this.#readOnly = readOnly;
    const clientConfig = {
      ...config,
      connectionTimeoutMillis: config.connectionTimeoutMillis || CONNECT_TIMEOUT_MILLIS,
      // Reads are repeated freely, so they must not write on a primary either.
      ...(readOnly && { options: `${config.options} -c default_transaction_read_only=on` }),
    };
    const track = (connection: Connection): void => {
      this.#connections.add(connection);
      connection.once('end', () => this.#connections.delete(connection));
      connection.once('error', () => {
        this.#lastLossAt = performance.now();
      });
    };
    class PooledConnection extends Connection {
      constructor() {
        super(clientConfig, readOnly);
        track(this);
      }
    }
    this.#pool = new pg.Pool({ ...config, Client: PooledConnection });
    // pg.Pool has already discarded the idle connection that failed.
    this.#pool.on('error', () => {});
  }

  get counts(): { connections: number; idleConnections: number; waiting: number } {
    return {
      connections: this.#pool.totalCount,
      idleConnections: this.#pool.idleCount,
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
      this.#pool.connect((error, client) => {
        if (!(client instanceof Connection)) fail(error);
        else if (this.#trusts(client)) deliver(client);
        else this.#check(client).then(deliver, fail);
      });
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
): void {
  connection.idleSince = performance.now();
  toPool(connection.lost || connection.getTransactionStatus() !== 'I');
}
