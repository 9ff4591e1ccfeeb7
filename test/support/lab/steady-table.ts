/** The writer on a table of its own, as most tests use it: it can tell which acknowledged rows a server lacks. */
import type pg from 'pg';
import { connect, disconnect, query } from './postgres.ts';
import { waitFor } from './wait.ts';
import { Writer } from './writer.ts';

const CONNECT_MS = 300;
/** A statement without an answer after this time is abandoned; what became of it is unknown. */
const STATEMENT_MS = 1000;
/** PgBouncer holds logins and statements back while it is paused. */
const POOLED_MS = 30_000;
const RETRY_MS = 10;

interface SteadyOptions {
  /** Where to write: HAProxy's port for the primary. */
  readonly port: number;
  /** The port is PgBouncer's: wait out its pauses, and prepare no named statement. */
  readonly pooled?: boolean;
  /** Default: the loopback, and the lab's own password. */
  readonly host?: string;
  readonly password?: string;
  readonly ssl?: pg.ClientConfig['ssl'];
  /** Milliseconds between the starts of two inserts, default 5. */
  readonly everyMs?: number;
  /** For a host on which a login with TLS takes longer than the default. */
  readonly connectMs?: number;
  /** Default: steady */
  readonly table?: string;
}

interface Answer {
  /** The PostgreSQL that answered, by its port. */
  readonly server: number;
}

export class SteadyWriter extends Writer<pg.Client, Answer> {
  readonly table: string;

  private constructor(table: string, { pooled = false, everyMs = 5, ...login }: SteadyOptions) {
    super({
      everyMs,
      retryMs: RETRY_MS,
      open: () =>
        connect({
          ...login,
          connectMs: login.connectMs ?? (pooled ? POOLED_MS : CONNECT_MS),
          statementMs: pooled ? POOLED_MS : STATEMENT_MS,
          applicationName: 'steady-writer',
        }),
      close: disconnect,
      insert: async (client, id) => {
        const { rows } = await client.query<Answer>({
          ...(!pooled && { name: 'steady' }),
          text: `INSERT INTO ${table} (id) VALUES ($1) RETURNING inet_server_port() AS server`,
          values: [id],
        });
        return { server: rows[0]?.server ?? 0 };
      },
    });
    this.table = table;
  }

  /** Makes the table, starts writing and returns after the first acknowledgement. */
  static async start(options: SteadyOptions): Promise<SteadyWriter> {
    const { table = 'steady' } = options;
    await waitFor(`table ${table} through port ${options.port}`, 20_000, () =>
      query(
        { connectMs: CONNECT_MS, ...options },
        `CREATE TABLE IF NOT EXISTS ${table} (id bigint PRIMARY KEY, at timestamptz NOT NULL DEFAULT clock_timestamp())`,
      ),
    );
    const writer = new SteadyWriter(table, options);
    await writer.acknowledges();
    return writer;
  }

  /** The acknowledged ids that this server does not have, ascending. */
  async missing(client: pg.Client): Promise<readonly number[]> {
    const rows = await this.ids(client);
    return this.acknowledged.map((one) => one.id).filter((id) => !rows.has(id));
  }

  /** All ids that this server has. */
  async ids(client: pg.Client): Promise<ReadonlySet<number>> {
    const answer = await client.query<{ id: string }>(`SELECT id FROM ${this.table}`);
    return new Set(answer.rows.map((row) => Number(row.id)));
  }
}
