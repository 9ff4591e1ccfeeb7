/** Reports on the standbys: long queries that hold a snapshot and a lock on a table. */
import type pg from 'pg';
import { REPLAY_BLOCKED } from '../../../src/postgres/replication/conflicts.ts';
import type { Lab } from './lab.ts';
import type { Node } from './node.ts';
import { pause, waitFor } from './wait.ts';

const RETRY_MS = 250;
/** The standby has not yet replayed the table's creation. */
const UNDEFINED_TABLE = '42P01';
const REPLAY_MS = 20;
const DEADLINE_MS = 60_000;

/** Creates a table for a {@link Reader}. */
export async function createReportTable(primary: Node, table: string): Promise<void> {
  await primary.query(`CREATE TABLE ${table} AS SELECT 1 AS id`);
}

/** Runs one query after another while its node is a standby, and reconnects after any error. */
export class Reader {
  readonly #node: Node;
  readonly #sql: string;
  readonly #queryMs: number;
  readonly #loop: Promise<void>;
  #client: pg.Client | undefined;
  #running = true;

  /** It stops when the lab closes. */
  constructor(lab: Lab, node: Node, table: string, queryMs: number) {
    this.#node = node;
    this.#sql = `SELECT pg_sleep(${queryMs / 1000}) FROM ${table} WHERE pg_is_in_recovery()`;
    this.#queryMs = queryMs;
    this.#loop = this.#read();
    lab.onClose(() => this.stop());
  }

  /** Waits until a query is in progress. */
  async reading(deadlineMs: number): Promise<void> {
    const sql = "SELECT FROM pg_stat_activity WHERE query = $1 AND wait_event = 'PgSleep'";
    await waitFor(
      `a long query on ${this.#node.name}`,
      deadlineMs,
      async () => (await this.#node.query(sql, [this.#sql])).length > 0,
    );
  }

  /** Disconnects. The server finishes a query in progress. */
  async stop(): Promise<void> {
    this.#running = false;
    this.#disconnect();
    await this.#loop;
  }

  async #read(): Promise<void> {
    const options = { applicationName: 'reader', connectMs: 500, statementMs: 2 * this.#queryMs };
    while (this.#running) {
      let retryMs = RETRY_MS;
      try {
        this.#client ??= await this.#node.connect(options);
        if (this.#running) await this.#client.query(this.#sql);
      } catch (error) {
        if ((error as { code?: unknown }).code === UNDEFINED_TABLE) retryMs = REPLAY_MS;
        else this.#disconnect();
      }
      if (this.#running) await pause(retryMs);
    }
    this.#disconnect();
  }

  #disconnect(): void {
    void this.#client?.end().catch(() => {});
    this.#client = undefined;
  }
}

let truncatedTables = 0;

/**
 * Runs one query on the standby and truncates its table on the primary. Replay then waits until the
 * query ends or is cancelled.
 */
export async function blockReplay(
  lab: Lab,
  primary: Node,
  standby: Node,
  queryMs: number,
): Promise<void> {
  truncatedTables += 1;
  const table = `truncated_${truncatedTables}`;
  await createReportTable(primary, table);
  const reader = new Reader(lab, standby, table, queryMs);
  // Another reader may block replay first and use up max_standby_streaming_delay, so one TRUNCATE may not be enough.
  await waitFor(`replay on ${standby.name} to wait for a query`, DEADLINE_MS, async () => {
    if ((await standby.query(`SELECT WHERE ${REPLAY_BLOCKED}`)).length > 0) return true;
    await primary.query(`TRUNCATE ${table}`);
    return false;
  });
  await reader.stop();
}
