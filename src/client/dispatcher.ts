/** Gets each call a connection, holds it while there is no server, and repeats it where that is safe. */
import type { EventEmitter } from 'node:events';
import { ExponentialBackoff, type IBackoff } from 'cockatiel';
import type { Connection } from './connection.ts';
import {
  describe,
  isTransient,
  OutcomeUnknownError,
  queueFull,
  UnavailableError,
} from './errors.ts';
import type { Settings } from './options.ts';
import { type Pool, release } from './pool.ts';
import { Topology } from './topology.ts';

export interface Work<T> {
  /** Where the next attempt goes; undefined while no server is suitable. */
  pool(): Pool | undefined;
  run(connection: Connection): Promise<T>;
  /** Whether `run` may be called again after it has failed with this error. */
  mayRepeat(error: unknown): boolean;
  /** After a success, the caller owns the connection until it calls its `release`. */
  readonly keepsConnection?: boolean;
}

/** The time that a call may wait. It starts to run when the call is first held. */
export interface Budget {
  readonly millis: number;
  deadline?: number;
  backoff?: IBackoff<unknown>;
}

const BACKOFF = new ExponentialBackoff({ initialDelay: 10, maxDelay: 250 });

/**
 * A repetition that finds its work done writes no WAL, so it does not wait for the synchronous
 * standby, which may still lack the first attempt. This statement writes WAL and leaves nothing behind.
 */
const AWAIT_REPLICATION = `SELECT lo_unlink(lo_create(0))
WHERE current_setting('synchronous_standby_names') <> '' AND current_setting('transaction_read_only') = 'off'`;

function closedError(): UnavailableError {
  // Includes pg.Pool's message, which applications match.
  return new UnavailableError(
    'closed',
    'the cluster client is closed: Cannot use a pool after calling end on the pool',
  );
}

export class Dispatcher {
  readonly topology: Topology;
  readonly counters = { retries: 0, outcomeUnknown: 0, unavailable: 0 };
  /** Whether close() has closed the connections. */
  ended = false;
  readonly #maxWaiting: number;
  readonly #held = new Set<() => void>();
  #active = 0;
  #closing: Promise<void> | undefined;
  #onDrained: (() => void) | undefined;

  constructor(settings: Settings, events: EventEmitter) {
    this.#maxWaiting = settings.maxWaiting;
    this.topology = new Topology(settings, events, () => this.#wake());
  }

  get held(): number {
    return this.#held.size;
  }

  get closed(): boolean {
    return this.#closing !== undefined;
  }

  async execute<T>(work: Work<T>, budget: Budget): Promise<T> {
    let mayBeCommitted = false;
    let lastError: unknown;
    this.#active += 1;
    try {
      while (!this.closed) {
        const pool = work.pool();
        if (pool !== undefined) {
          if (lastError !== undefined) this.counters.retries += 1;
          let connection: Connection | undefined;
          try {
            connection = await pool.acquire();
            const result = await work.run(connection);
            if (mayBeCommitted) await connection.run(AWAIT_REPLICATION);
            if (work.keepsConnection) this.#lend(connection);
            else release(connection);
            return result;
          } catch (error) {
            if (connection?.lost) this.topology.checkSoon();
            if (connection) release(connection);
            if (!(connection ? work.mayRepeat(error) : isTransient(error))) throw error;
            mayBeCommitted ||= connection !== undefined && error instanceof OutcomeUnknownError;
            lastError = error;
          }
        }
        await this.#hold(budget, lastError);
      }
      throw closedError();
    } catch (error) {
      throw this.#finalError(error, mayBeCommitted);
    } finally {
      this.#leave();
    }
  }

  close(timeoutMillis: number): Promise<void> {
    this.#closing ??= new Promise((resolve) => {
      const finish = (): void => {
        this.#onDrained = undefined;
        clearTimeout(timer);
        this.topology.close();
        this.ended = true;
        resolve();
      };
      const timer = setTimeout(finish, this.#active === 0 ? 0 : timeoutMillis);
      this.#onDrained = finish;
      this.#wake();
    });
    return this.#closing;
  }

  #lend(connection: Connection): void {
    const toPool = connection.release;
    let released = false;
    let returned = false;
    const giveBack = (error?: Error | boolean): void => {
      if (returned) return;
      returned = true;
      connection.off('end', giveBack);
      connection.whenIdle(() => {
        release(connection, toPool, error);
        this.#leave();
      });
    };
    this.#active += 1;
    // Drizzle does not release a client whose BEGIN failed, which would shrink the pool for good.
    connection.on('end', giveBack);
    connection.release = (destroy) => {
      if (released)
        throw new Error('Release called on client which has already been released to the pool.');
      released = true;
      if (destroy) connection.destroy('the client was released');
      giveBack(destroy);
    };
  }

  #leave(): void {
    this.#active -= 1;
    if (this.#active === 0) this.#onDrained?.();
  }

  #finalError(error: unknown, mayBeCommitted: boolean): unknown {
    const final =
      mayBeCommitted && !(error instanceof OutcomeUnknownError)
        ? new OutcomeUnknownError(
            'retry_failed',
            `an attempt lost its connection, and repeating it failed (${describe(error)})`,
            error,
          )
        : error;
    if (final instanceof OutcomeUnknownError) this.counters.outcomeUnknown += 1;
    if (final instanceof UnavailableError) this.counters.unavailable += 1;
    return final;
  }

  /** Waits for the backoff or a new primary. Throws if the call may not wait any longer. */
  #hold(budget: Budget, lastError: unknown): Promise<void> {
    if (this.closed) throw closedError();
    this.topology.checkSoon();
    const permanent = this.topology.permanentError();
    if (permanent !== undefined) throw permanent;
    budget.deadline ??= performance.now() + budget.millis;
    const left = budget.deadline - performance.now();
    if (left <= 0) {
      const last = lastError === undefined ? '' : `; last attempt: ${describe(lastError)}`;
      throw new UnavailableError(
        'timeout',
        `no server was available within ${budget.millis} ms: ${this.topology.explain()}${last}`,
        lastError,
      );
    }
    if (this.#held.size >= this.#maxWaiting) throw queueFull(this.#maxWaiting);
    budget.backoff = budget.backoff?.next(undefined) ?? BACKOFF.next();
    const delay = Math.min(left, budget.backoff.duration);
    return new Promise((resolve) => {
      const wake = (): void => {
        clearTimeout(timer);
        this.#held.delete(wake);
        resolve();
      };
      const timer = setTimeout(wake, delay);
      this.#held.add(wake);
    });
  }

  #wake(): void {
    for (const wake of this.#held) wake();
  }
}
