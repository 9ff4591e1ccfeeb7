/** Clients that read lists, or append to them in serializable transactions, and the record of what they were told. */
import type pg from 'pg';
import { sendCancelRequest } from '../../test/support/lab/cancel.ts';
import { ClientLoop } from '../../test/support/lab/client-loop.ts';
import type { Thaw } from './history.ts';
import { judgeLists, type ListVerdict, type Transaction } from './list-checker.ts';
import { loopOptions, type Target, watchingWarnings } from './target.ts';

export const CREATE_LISTS =
  'CREATE TABLE IF NOT EXISTS lists (id int PRIMARY KEY, elements int[] NOT NULL)';

/** So many lists are in use at a time, because an append that waits for a standby keeps its list locked. */
const LISTS = 4;
/** New lists replace them after this time, which keeps the reads short. */
const LIFETIME_MS = 20_000;
/** Shorter than any takeover_after, so that commits are cancelled before a cut-off primary falls silent. */
const TIMEOUT_MS = 400;

/**
 * A serializable read can fail for as long as a commit waits for a standby, which would hide a cut-off primary that still
 * answers. Standbys refuse READ WRITE, as they refuse SERIALIZABLE.
 */
const READER_LEVEL = 'REPEATABLE READ, READ WRITE';

/** `append with timeout` cancels its statement, as a driver does. */
export type Habit = 'read' | 'append' | 'append with timeout';

interface Row {
  readonly id: number;
  readonly elements: number[];
  readonly server: string;
}

const COLUMNS = "id, elements, host(inet_server_addr()) || ':' || inet_server_port() AS server";

export class Lists {
  readonly totals = { transactions: 0, staleReads: 0, cancelledLost: 0 };
  readonly #nodeOf: (server: string) => string;
  readonly #loops: ClientLoop<pg.Client>[] = [];
  readonly #cancelled = new Set<number>();
  /** Those that have not been judged. */
  #transactions: Transaction[] = [];
  #count = 0;

  constructor(nodeOf: (server: string) => string) {
    this.#nodeOf = nodeOf;
  }

  get transactions(): readonly Transaction[] {
    return this.#transactions;
  }

  get summary(): string {
    const { transactions, staleReads, cancelledLost } = this.totals;
    return `${transactions} transactions on lists; before an old primary fell silent, ${staleReads} stale reads and ${cancelledLost} cancelled commits lost`;
  }

  start(target: Target, habit: Habit): void {
    const name = `${target.name}, ${habit}`;
    this.#loops.push(
      new ClientLoop(loopOptions(target), (client) =>
        watchingWarnings(client, (wasWarned) => this.#transact(name, habit, client, wasWarned)),
      ),
    );
  }

  async stop(): Promise<void> {
    await Promise.all(this.#loops.map((loop) => loop.stop()));
  }

  /** Judges the transactions since the last call. @param query runs a statement on the primary */
  async judge(
    query: (sql: string) => Promise<readonly Pick<Row, 'id' | 'elements'>[]>,
    thaws: readonly Thaw[] = [],
  ): Promise<ListVerdict> {
    const transactions = [...this.#transactions];
    const used = new Set(transactions.flatMap(({ reads }) => reads.map(({ list }) => list)));
    const rows = await query(`SELECT id, elements FROM lists WHERE id = ANY ('{${[...used]}}')`);
    this.#transactions = this.#transactions.slice(transactions.length);
    const final = new Map(rows.map(({ id, elements }) => [id, elements]));
    const verdict = judgeLists({ transactions, cancelled: this.#cancelled, thaws }, final);
    this.totals.transactions += transactions.length;
    this.totals.staleReads += verdict.staleReads;
    this.totals.cancelledLost += verdict.cancelledLost;
    return verdict;
  }

  /** The transactions so far are not judged, because a plan has announced the loss of some. */
  forget(): void {
    this.#transactions = [];
  }

  /** One query is one transaction, so that an error needs no ROLLBACK, and it passes through PgBouncer. */
  async #transact(
    name: string,
    habit: Habit,
    client: pg.Client,
    wasWarned: () => boolean,
  ): Promise<void> {
    const begunAt = performance.now();
    this.#count += 1;
    const first = Math.floor(begunAt / LIFETIME_MS) * LISTS;
    const append = { list: first + (this.#count % LISTS), element: this.#count };
    const other = first + ((this.#count + 1) % LISTS);
    const [from, to] = habit === 'read' ? [first, first + LISTS - 1] : [other, other];
    const statements = [
      `SET TRANSACTION ISOLATION LEVEL ${habit === 'read' ? READER_LEVEL : 'SERIALIZABLE'}`,
      `SELECT ${COLUMNS} FROM (SELECT id, coalesce(elements, '{}') AS elements
         FROM generate_series(${from}, ${to}) id LEFT JOIN lists USING (id)) found`,
      `INSERT INTO lists VALUES (${append.list}, '{${append.element}}') ON CONFLICT (id)
         DO UPDATE SET elements = lists.elements || excluded.elements RETURNING ${COLUMNS}`,
    ].slice(0, habit === 'read' ? 2 : 3);
    const cancel = (): void => {
      this.#cancelled.add(append.element);
      void sendCancelRequest(client);
    };
    const timer = habit === 'append with timeout' ? setTimeout(cancel, TIMEOUT_MS) : undefined;
    const results: unknown = await client.query(statements.join(';')).finally(() => {
      clearTimeout(timer);
      if (wasWarned()) this.#cancelled.add(append.element);
    });
    const rows = (results as pg.QueryResult<Row>[]).flatMap((result) => result.rows);
    this.#transactions.push({
      client: name,
      node: this.#nodeOf(rows[0]?.server ?? ''),
      begunAt,
      endedAt: performance.now(),
      reads: rows.map(({ id, elements }) => ({ list: id, elements })),
      ...(habit !== 'read' && { append }),
    });
  }
}
