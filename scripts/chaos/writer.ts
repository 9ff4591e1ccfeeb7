/**
 * A writer that never gives up: one row after another, each in its own commit, to one address. Through
 * HAProxy it measures what a client sees; on a node itself it writes whenever that node takes it, and so
 * finds a second primary.
 */
import type pg from 'pg';
import { ClientLoop, type Target } from './client-loop.ts';
import type { Acknowledgement } from './history.ts';

export const TABLE = 'chaos';
export const CREATE_TABLE = `CREATE TABLE IF NOT EXISTS ${TABLE} (writer text NOT NULL, id bigint NOT NULL, PRIMARY KEY (writer, id))`;

const INSERT = `INSERT INTO ${TABLE} (writer, id) VALUES ($1, $2) RETURNING
  host(inet_server_addr()) || ':' || inet_server_port() AS server,
  substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) AS timeline,
  (pg_current_wal_insert_lsn() - '0/0')::float8 AS lsn,
  extract(epoch FROM clock_timestamp())::float8 * 1000 AS wall`;

interface Row {
  readonly server: string;
  /** Hexadecimal. */
  readonly timeline: string;
  readonly lsn: number;
  readonly wall: number;
}

export class Writer {
  readonly name: string;
  readonly #nodeOf: (server: string) => string;
  readonly #told: (write: Acknowledgement) => void;
  readonly #loop: ClientLoop;
  #nextId = 1;
  cancelledWaits = 0;

  private constructor(
    target: Target,
    nodeOf: (server: string) => string,
    told: (write: Acknowledgement) => void,
  ) {
    this.name = target.name;
    this.#nodeOf = nodeOf;
    this.#told = told;
    this.#loop = new ClientLoop(target, (client, wasWarned) => this.#insert(client, wasWarned));
  }

  static start(
    target: Target,
    nodeOf: (server: string) => string,
    told: (write: Acknowledgement) => void,
  ): Writer {
    return new Writer(target, nodeOf, told);
  }

  /** Of writes that are begun from now on. */
  get nextId(): number {
    return this.#nextId;
  }

  /** Ends writing; a statement under way is waited for, at most its deadline. */
  stop(): Promise<void> {
    return this.#loop.stop();
  }

  async #insert(client: pg.Client, wasWarned: () => boolean): Promise<void> {
    const id = this.#nextId;
    this.#nextId += 1;
    const values = [this.name, id];
    const answer = await client.query<Row>({ name: 'chaos', text: INSERT, values });
    const at = performance.now();
    const wall = Date.now();
    const [row] = answer.rows;
    if (row === undefined) throw new Error('an insert without a row');
    if (wasWarned()) {
      this.cancelledWaits += 1;
      return;
    }
    this.#told({
      writer: this.name,
      id,
      node: this.#nodeOf(row.server),
      timeline: Number.parseInt(row.timeline, 16),
      lsn: row.lsn,
      executedAt: at - (wall - row.wall),
      at,
    });
  }
}
