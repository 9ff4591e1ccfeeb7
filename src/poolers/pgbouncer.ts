/** One PgBouncer process of `tenure.poolers`: its console, and what the daemon does with it. */
import { readFile } from 'node:fs/promises';
import { escapeIdentifier } from 'pg';
import { type Clock, TimeoutError } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { PoolerUrl } from '../config/schema/poolers.ts';
import { clientConfig } from '../postgres/sql/connect.ts';
import { PoolerConnection } from '../postgres/sql/pooler-connection.ts';
import { CONSOLE, PoolerConsole } from '../postgres/sql/pooler-console.ts';
import { type Row, sqlState } from '../postgres/sql/session.ts';
import type { Pool } from '../protocol/poolers.ts';

/** For a login and a command that does not wait for clients, ms. */
export const COMMAND_MS = 2000;
/** No role can have a name that begins with pg_. */
const UNKNOWN_USER = 'pg_tenure_doctor';
/** PAUSE takes one database and blocks its connection, so several connections are used. */
const MAX_PAUSE_CONNECTIONS = 16;
/** PgBouncer may hide an idle database again between two commands. */
const LISTING_ATTEMPTS = 5;
/** The console has no error codes. It rejects a name that is too long for it as a bad argument. */
const UNKNOWN_NAME = /^(no such database|bad arguments)/;
const NOT_PAUSED = /^database .* is not paused$/s;

export interface Endpoint {
  readonly url: PoolerUrl;
  /** One IP address of the URL's host, or its socket directory. */
  readonly host: string;
  /** host:port */
  readonly address: string;
}

export interface Database {
  readonly name: string;
  /** Its name in PostgreSQL. */
  readonly dbname: string;
  readonly host: string;
  readonly port: number;
  readonly paused: boolean;
  readonly minPoolSize: number;
  readonly poolSize: number;
  /** For all its pools together. 0: no limit. */
  readonly maxConnections: number;
}

export class PgBouncer extends PoolerConsole {
  readonly endpoint: Endpoint;
  readonly #clock: Clock;
  #forPause: PoolerConnection[] = [];

  constructor(clock: Clock, endpoint: Endpoint) {
    super(connectionTo(clock, endpoint, CONSOLE), COMMAND_MS);
    this.#clock = clock;
    this.endpoint = endpoint;
  }

  /** Whether the user may run commands other than SHOW. */
  async isAdmin(): Promise<boolean> {
    const config = await this.config();
    const { host, user } = this.endpoint.url;
    return (
      (config.admin_users ?? '').split(',').some((name) => name.trim() === user.username) ||
      config.auth_type === 'any' ||
      (host.startsWith('/') && user.username === 'pgbouncer')
    );
  }

  /**
   * SHOW DATABASES omits a database of the `*` entry from the moment it has neither clients nor
   * servers until the next login to it or command on it. It can be paused or in use meanwhile.
   * @param wanted also returned if omitted. RECONNECT lists those, and renews their server connections.
   */
  async databases(wanted: readonly string[] = []): Promise<Database[]> {
    const found = new Map<string, Database>();
    const missing = new Set(wanted);
    for (let attempt = 0; ; attempt++) {
      const before = missing.size;
      for (const database of await this.#listed()) {
        found.set(database.name, database);
        missing.delete(database.name);
      }
      if (missing.size === 0) return [...found.values()];
      if (missing.size < before) attempt = 0;
      if (attempt === LISTING_ATTEMPTS)
        throw new Error(`SHOW DATABASES does not list ${[...missing].join(', ')}`);
      for (const name of missing)
        await this.run('RECONNECT', name).catch((error: unknown) => {
          if (!UNKNOWN_NAME.test(messageOf(error))) throw error;
          missing.delete(name);
        });
    }
  }

  async #listed(): Promise<Database[]> {
    const rows = await this.show('DATABASES');
    return rows
      .filter(({ name }) => name !== CONSOLE)
      .map((row) => ({
        name: row.name ?? '',
        dbname: row.database ?? '',
        host: row.host ?? '',
        port: Number(row.port),
        paused: row.paused === '1',
        minPoolSize: Number(row.min_pool_size),
        poolSize: Number(row.pool_size),
        maxConnections: Number(row.max_connections),
      }));
  }

  /** The names of the databases that are paused. @param wanted as for {@link databases} */
  async paused(wanted: readonly string[] = []): Promise<string[]> {
    return (await this.databases(wanted)).filter(({ paused }) => paused).map(({ name }) => name);
  }

  /** Only those of the URL's databases, if it names any. */
  async pools(): Promise<Pool[]> {
    const { databases } = this.endpoint.url;
    const paused = await this.paused();
    const pools = (await this.show('POOLS')).map((row) => ({
      database: row.database ?? '',
      user: row.user ?? '',
      mode: row.pool_mode ?? '',
      paused: paused.includes(row.database ?? ''),
      clientsActive: Number(row.cl_active),
      clientsWaiting: Number(row.cl_waiting),
      serversActive: Number(row.sv_active),
      serversIdle: Number(row.sv_idle) + Number(row.sv_used),
      maxWaitSeconds: Number(row.maxwait) + Number(row.maxwait_us) / 1e6,
    }));
    return pools.filter(({ database }) =>
      databases.length === 0 ? database !== CONSOLE : databases.includes(database),
    );
  }

  /** Logs in for {@link pause} while clients are still served, so that the logins do not use up its time. Never rejects. */
  async prepareToPause(names: readonly string[]): Promise<void> {
    this.#forPause = names.slice(0, MAX_PAUSE_CONNECTIONS).map(() => this.#connection(CONSOLE));
    await Promise.allSettled(this.#forPause.map((one) => one.query('SHOW VERSION', COMMAND_MS)));
  }

  /**
   * Waits until the databases have no server connections. No PAUSE is sent after this has settled.
   * @throws TimeoutError some are still in use; the databases stay paused
   */
  async pause(
    names: readonly string[],
    timeoutMs: number,
    signal: AbortSignal,
    onSend: () => void,
  ): Promise<void> {
    signal.throwIfAborted();
    const deadline = this.#clock.now() + timeoutMs;
    const connections = names
      .slice(0, MAX_PAUSE_CONNECTIONS)
      .map(() => this.#forPause.pop() ?? this.#connection(CONSOLE));
    const close = (): void => {
      for (const connection of connections) connection.close();
    };
    signal.addEventListener('abort', close);
    const queue = names.values();
    const results = await Promise.allSettled(
      connections.map(async (connection) => {
        for (const name of queue) {
          const leftMs = deadline - this.#clock.now();
          if (leftMs <= 0) throw new TimeoutError(`no time is left to pause ${name}`);
          await connection.query(`PAUSE ${escapeIdentifier(name)}`, leftMs, onSend);
        }
      }),
    );
    signal.removeEventListener('abort', close);
    close();
    for (const result of results) if (result.status === 'rejected') throw result.reason;
  }

  /**
   * Sends RESUME for every name, because SHOW DATABASES may omit a paused database.
   * @throws Error a database may still be paused
   */
  async resume(names: readonly string[]): Promise<void> {
    const refusals: string[] = [];
    for (const name of names)
      await this.run('RESUME', name).catch((error: unknown) => {
        if (sqlState(error) === null) throw error;
        const why = messageOf(error);
        if (!NOT_PAUSED.test(why) && !UNKNOWN_NAME.test(why)) refusals.push(`${name} (${why})`);
      });
    if (refusals.length > 0) throw new Error(`RESUME failed for ${refusals.join(', ')}`);
    // A PAUSE that timed out on another connection may have been executed only now.
    const left = (await this.paused()).filter((name) => names.includes(name));
    if (left.length > 0) throw new Error(`still paused after RESUME: ${left.join(', ')}`);
  }

  /** Runs a query as a client of the pooler. */
  queryThrough(database: string, sql: string): Promise<Row[]> {
    const connection = this.#connection(database);
    return connection.query(sql, COMMAND_MS).finally(() => connection.close());
  }

  /** Makes PgBouncer run `auth_query`, and sends no password. @throws Error PgBouncer's answer */
  async lookUpUnknownUser(database: string): Promise<void> {
    const { url, host } = this.endpoint;
    const connection = new PoolerConnection(this.#clock, async () => ({
      ...clientConfig(url, { ...url.user, username: UNKNOWN_USER }, database),
      host,
      // Some versions ask an unknown user for a password too.
      password: () => Promise.reject(new Error('no such user')),
    }));
    await connection.query('SELECT 1', COMMAND_MS).finally(() => connection.close());
  }

  override close(): void {
    super.close();
    for (const connection of this.#forPause) connection.close();
  }

  #connection(database: string): PoolerConnection {
    return connectionTo(this.#clock, this.endpoint, database);
  }
}

function connectionTo(clock: Clock, { url, host }: Endpoint, database: string): PoolerConnection {
  return new PoolerConnection(clock, async () => ({
    // The certificate is checked against the name in the URL.
    ...clientConfig(url, url.user, database),
    host,
    // A function keeps pg from sending PGPASSWORD, which is meant for PostgreSQL.
    password: (await passwordOf(url)) || missingPassword,
  }));
}

async function passwordOf({ user, passwordFile }: PoolerUrl): Promise<string | undefined> {
  if (passwordFile === null) return user.password;
  return (await readFile(passwordFile, 'utf8')).replace(/\r?\n$/, '');
}

function missingPassword(): never {
  throw new Error('PgBouncer requires a password; set tenure.pooler_password');
}
