/** Reads an SQLite file, read-only and in a single transaction. */
import { isUtf8 } from 'node:buffer';
import { statSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import { escapeIdentifier } from 'pg';
import { messageOf } from '../../../base/errors.ts';
import { BYTEA, type ColumnType, candidateTypes, type Value } from './types.ts';

interface DeclaredColumn {
  readonly name: string;
  readonly declared: string;
  readonly required: number;
  readonly defaultSql: string | null;
  /** Position in the primary key from 1, or 0. */
  readonly pk: number;
  readonly generated: number;
}

export interface SqliteColumn extends DeclaredColumn {
  readonly type: ColumnType;
}

export interface SqliteTable {
  readonly name: string;
  readonly columns: readonly SqliteColumn[];
}

const ROWS_PER_TURN = 1000;

export class SqliteFile {
  readonly #db: DatabaseSync;
  readonly #signal: AbortSignal;
  /** Where the current scan is, for progress messages. */
  position = '';

  constructor(path: string, signal: AbortSignal) {
    this.#signal = signal;
    try {
      if (!statSync(path).isFile()) throw new Error('it is not a regular file');
      this.#db = new DatabaseSync(path, { readOnly: true });
      this.#db.exec('PRAGMA busy_timeout = 5000; BEGIN; SELECT count(*) FROM sqlite_schema');
    } catch (error) {
      throw new Error(`cannot read ${path} as an SQLite database: ${messageOf(error)}`);
    }
  }

  all<R>(sql: string, ...values: string[]): R[] {
    return this.#db.prepare(sql).all(...values) as R[];
  }

  /** Reads every row to choose the column types. */
  async tables(): Promise<SqliteTable[]> {
    const names = this.all<{ name: string }>(`SELECT name FROM pragma_table_list
      WHERE schema = 'main' AND type IN ('table', 'virtual') AND name NOT GLOB 'sqlite_*' ORDER BY name`);
    if (names.length === 0) throw new Error('the SQLite file contains no tables');
    const tables: SqliteTable[] = [];
    for (const { name } of names) {
      try {
        tables.push({ name, columns: await this.#columns(name) });
      } catch (error) {
        this.#signal.throwIfAborted();
        throw new Error(`cannot import table ${escapeIdentifier(name)}: ${messageOf(error)}`);
      }
    }
    return tables;
  }

  async #columns(table: string): Promise<SqliteColumn[]> {
    const columns = this.all<DeclaredColumn>(
      `SELECT name, type AS declared, "notnull" AS required, dflt_value AS defaultSql, pk, hidden AS generated
         FROM pragma_table_xinfo(?) WHERE hidden <> 1 ORDER BY cid`,
      table,
    ).map((column) => ({ ...column, candidates: candidateTypes(column.declared), suspect: false }));
    for (const name of [table, ...columns.map((column) => column.name)])
      if (name === '' || Buffer.byteLength(name) > 63)
        throw new Error(
          `PostgreSQL needs names of 1 to 63 bytes; rename ${escapeIdentifier(name)}`,
        );
    // Some versions of node:sqlite cut text at a NUL, so SQLite has to look for it.
    const expressions = columns
      .map(({ name }) => escapeIdentifier(name))
      .map(
        (name) =>
          `iif(typeof(${name}) = 'text' AND instr(${name}, char(0)), char(0xfffd), ${name})`,
      );
    await this.scan(table, expressions, (row) => {
      for (const [index, column] of columns.entries()) {
        const value = row[index] ?? null;
        if (value === null) continue;
        column.candidates = column.candidates.filter((type) => type.holds(value));
        column.suspect ||= typeof value === 'string' && value.includes('\ufffd');
      }
    });
    for (const { name, suspect } of columns)
      if (suspect) await this.#requireValidText(table, escapeIdentifier(name));
    return columns.map((column) => ({ ...column, type: column.candidates[0] ?? BYTEA }));
  }

  /** A replacement character is either stored in the file or stands for bytes that could not be decoded. */
  #requireValidText(table: string, column: string): Promise<void> {
    const utf8 = this.all<{ encoding: string }>('PRAGMA encoding')[0]?.encoding === 'UTF-8';
    const expressions = [
      `typeof(${column})`,
      `instr(${column}, char(0))`,
      `CAST(${column} AS BLOB)`,
    ];
    return this.scan(table, expressions, ([kind, nul, bytes]) => {
      if (kind === 'text' && (nul || (utf8 && !isUtf8(bytes as Uint8Array))))
        throw new Error(
          `column ${column} has text with ${nul ? 'a NUL character' : 'invalid UTF-8'}; correct it or cast it to BLOB`,
        );
    });
  }

  async scan(
    table: string,
    expressions: readonly string[],
    visit: (row: readonly (Value | null)[]) => void,
  ): Promise<void> {
    const select = this.#db.prepare(`SELECT ${expressions.join()} FROM ${escapeIdentifier(table)}`);
    select.setReadBigInts(true);
    select.setReturnArrays(true);
    let count = 0;
    for (const row of select.iterate()) {
      visit(row as unknown as (Value | null)[]);
      if (count++ % ROWS_PER_TURN !== 0) continue;
      this.position = `${escapeIdentifier(table)}, row ${count}`;
      // node:sqlite is synchronous; signals and progress need the event loop.
      await setImmediate();
      this.#signal.throwIfAborted();
    }
  }

  close(): void {
    this.#db.close();
  }
}
