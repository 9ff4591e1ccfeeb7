/** A cancellable connection to one side of an import. Values arrive as text. */
import { addAbortListener } from 'node:events';
import type { Socket } from 'node:net';
import pLimit from 'p-limit';
import type { Client } from 'pg';
import { messageOf } from '../base/errors.ts';
import type { Credentials } from '../postgres/options.ts';
import { clientConfig } from '../postgres/sql/connect.ts';
import {
  abandon,
  Dial,
  newClient,
  type Row,
  refusalOf,
  sqlState,
} from '../postgres/sql/session.ts';
import { watchHost } from './lost-host.ts';

export interface Endpoint {
  readonly side: 'source' | 'target';
  readonly host: string;
  readonly port: number;
  readonly database: string;
  readonly user: Credentials;
  /** Lets the cleanup find the sessions of an import. */
  readonly applicationName?: string;
  readonly replication?: 'database';
}

const CONNECT_MS = 20_000;

const OVERRIDES = [
  'role=none',
  'search_path=pg_catalog',
  'statement_timeout=0',
  'lock_timeout=0',
  'idle_in_transaction_session_timeout=0',
  'default_transaction_read_only=off',
  'default_transaction_isolation=read\\ committed',
  'standard_conforming_strings=on',
  'lc_monetary=C',
];

/** Statements contain passwords: of a subscription, of roles and of user mappings. */
export const NO_STATEMENT_LOGGING = [
  'log_statement=none',
  'log_min_error_statement=panic',
  'log_min_duration_statement=-1',
  'log_min_duration_sample=-1',
  'log_transaction_sample_rate=0',
  'pg_stat_statements.track_utility=off',
  'pgaudit.log=none',
];

const PASSWORD_HINTS = {
  source: '(use --password, PGPASSWORD or ~/.pgpass)',
  target: "(use a member's configuration file, or set TENURE_SUPERUSER_PASSWORD)",
};

/** The daemon may log in by peer authentication, so a healthy cluster can refuse its superuser over TCP. */
function loginAdvice({ side, user: { username } }: Endpoint, error: unknown): string {
  if (side !== 'target') return '';
  const password = `the role needs the password in postgresql.authentication.superuser.password (set it on the leader with psql's \\password ${username})`;
  if (sqlState(error) === '28P01') return `; ${password}`;
  if (!messageOf(error).includes('pg_hba.conf')) return '';
  return `; add "host all ${username} <this host's network> md5" to postgresql.pg_hba and run tenurectl reload; ${password}`;
}

export function sessionOptions({ side }: Endpoint): string {
  const settings =
    side === 'target'
      ? [...OVERRIDES, ...NO_STATEMENT_LOGGING, 'session_replication_role=replica', 'lc_messages=C']
      : OVERRIDES;
  return settings.map((setting) => `-c ${setting}`).join(' ');
}

/** The server rejected a statement, and the connection is still usable. */
class StatementError extends Error {}

export class Connection {
  /** Includes a password that the driver found in ~/.pgpass. */
  readonly endpoint: Endpoint;
  readonly #client: Client;
  readonly #signal: AbortSignal;
  readonly #inTurn = pLimit(1);

  private constructor(endpoint: Endpoint, client: Client, signal: AbortSignal) {
    const { password } = client;
    this.endpoint = { ...endpoint, user: { ...endpoint.user, ...(password && { password }) } };
    this.#client = client;
    this.#signal = signal;
  }

  static async open(endpoint: Endpoint, signal: AbortSignal): Promise<Connection> {
    const { side, replication } = endpoint;
    const destination = {
      ...clientConfig(endpoint, endpoint.user, endpoint.database),
      application_name: endpoint.applicationName ?? 'tenurectl',
      options: sessionOptions(endpoint),
      ...(replication && { replication }),
    };
    const dial = new Dial((config) => newClient(config, CONNECT_MS, () => undefined));
    const client = await unlessAborted(signal, () =>
      dial.connect(destination).catch((error: unknown) => {
        const why = refusalOf(destination, error).replace(/\(in YAML, .*\)$/, PASSWORD_HINTS[side]);
        throw new Error(`cannot connect to the ${side} at ${why}${loginAdvice(endpoint, error)}`);
      }),
    );
    const connection = new Connection(endpoint, client, signal);
    await connection.query(`SELECT set_config(name, '0', false) FROM pg_settings
      WHERE name IN ('idle_session_timeout', 'transaction_timeout', 'jit')`);
    // An event trigger that audits DDL would write rows on one side only.
    await connection.query(`SELECT set_config('session_replication_role', 'replica', false)
      WHERE current_setting('is_superuser')::bool`);
    return connection;
  }

  /** The rows of the last statement. A progress query may overlap another one, so calls take turns. */
  query<R = Row>(sql: string, values: readonly unknown[] = []): Promise<R[]> {
    return this.#inTurn(() => unlessAborted(this.#signal, () => this.#send<R>(sql, values)));
  }

  async #send<R>(sql: string, values: readonly unknown[]): Promise<R[]> {
    const endWatch = watchHost(this.#client.connection.stream as Socket);
    try {
      return [await this.#client.query(sql, [...values])].flat().at(-1)?.rows ?? [];
    } catch (error) {
      const { side } = this.endpoint;
      const state = sqlState(error);
      if (state === null || /^(57P|EPIPE)/.test(state))
        throw new Error(`lost the connection to the ${side}: ${messageOf(error)}`);
      // Lack of resources, cancellation and I/O errors, except a missing file, say nothing about the statement.
      const Failure = /^(53|57|58(?!P01)|XX00[12])/.test(state) ? Error : StatementError;
      throw new Failure(`${side}: ${messageOf(error)}`);
    } finally {
      endWatch();
    }
  }

  /** The first column, without nulls. */
  async column(sql: string, values: readonly unknown[] = []): Promise<string[]> {
    return (await this.query(sql, values)).flatMap((row) => Object.values(row)[0] ?? []);
  }

  async value(sql: string, values: readonly unknown[] = []): Promise<string> {
    const [value] = await this.column(sql, values);
    if (value === undefined)
      throw new Error(`the ${this.endpoint.side} returned nothing for ${sql}`);
    return value;
  }

  async exists(sql: string, values: readonly unknown[] = []): Promise<boolean> {
    return (await this.value(`SELECT EXISTS (${sql})`, values)) === 't';
  }

  /** Why the server rejected the statement, or null if it succeeded. */
  async rejection(sql: string): Promise<string | null> {
    try {
      await this.query(sql);
      return null;
    } catch (error) {
      if (error instanceof StatementError) return error.message;
      throw error;
    }
  }

  async majorVersion(): Promise<number> {
    return Math.floor(Number(await this.value('SHOW server_version_num')) / 10_000);
  }

  close(): void {
    abandon(this.#client);
  }
}

async function unlessAborted<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  signal.throwIfAborted();
  const aborted = Promise.withResolvers<never>();
  using _listener = addAbortListener(signal, () => aborted.reject(signal.reason));
  return await Promise.race([aborted.promise, work()]);
}
