/** Reads an SQLite file, read-only and in a single transaction. */
import { isUtf8 } from 'node:buffer';
import { statSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import { escapeIdentifier } from 'pg';
import { messageOf } from '../../base/errors.ts';
import { matching } from '../patterns.ts';
import type { ImportRequest } from '../request.ts';
import { type TableClauses, tableClauses } from './clauses.ts';
import { fold } from './tokens.ts';
import { BYTEA, type ColumnType, candidateTypes, type Value } from './types.ts';

interface DeclaredColumn {
  readonly name: string;
  readonly declared: string;
  readonly required: number;
  readonly defaultSql: string | null;
  /** Position in the primary key from 1, or 0. */
  readonly pk: number;
}

export interface SqliteColumn extends DeclaredColumn {
  /** The name in PostgreSQL. */
  readonly target: string;
  readonly type: ColumnType;
  readonly collation: string | undefined;
  /** It has a value that is no BLOB. */
  readonly hasScalars: boolean;
  readonly hasNulls: boolean;
}

export interface SqliteTable {
  readonly name: string;
  /** The name in PostgreSQL. */
  readonly target: string;
  readonly columns: readonly SqliteColumn[];
  readonly clauses: TableClauses;
}

export type Selection = Pick<ImportRequest, 'excludeTable' | 'lowerCaseNames' | 'dataOnly'>;

type Row = readonly (Value | null)[];

const ROWS_PER_TURN = 1000;

const opened = new Map<string, DatabaseSync>();

function open(path: string): DatabaseSync {
  try {
    if (!statSync(path).isFile()) throw new Error('it is not a regular file');
    const db = new DatabaseSync(path, { readOnly: true });
    db.exec('PRAGMA busy_timeout = 5000; BEGIN; SELECT count(*) FROM sqlite_schema');
    return db;
  } catch (error) {
    throw new Error(`cannot read ${path} as an SQLite database: ${messageOf(error)}`);
  }
}

/** Begins the transaction of the next `SqliteFile` of this path, while the process may still open the file and its WAL. */
export function openInAdvance(path: string): void {
  opened.set(path, open(path));
}

export class SqliteFile {
  readonly #db: DatabaseSync;
  readonly #signal: AbortSignal;
  /** Where the current scan is, for progress messages. */
  position = '';

  constructor(path: string, signal: AbortSignal) {
    this.#signal = signal;
    this.#db = opened.get(path) ?? open(path);
    opened.delete(path);
  }

  all<R>(sql: string, ...values: string[]): R[] {
    return this.#db.prepare(sql).all(...values) as R[];
  }

  /** Reads every row to choose the column types. */
  async tables(selection: Selection = {}): Promise<SqliteTable[]> {
    const all = this.all<{ name: string; sql: string }>(`SELECT name, s.sql
      FROM pragma_table_list l JOIN sqlite_schema s USING (name)
      WHERE schema = 'main' AND s.type = 'table' AND l.type <> 'shadow' AND name NOT GLOB 'sqlite_*'
      ORDER BY name`);
    if (all.length === 0) throw new Error('the SQLite file contains no tables');
    const excluded = matching('--exclude-table', selection.excludeTable, all, ({ name }) => [
      name,
      fold(name),
    ]);
    if (excluded.length === all.length)
      throw new Error('--exclude-table leaves no table to import');
    const tables: SqliteTable[] = [];
    for (const { name, sql } of all.filter((table) => !excluded.includes(table))) {
      try {
        const clauses = tableClauses(sql);
        const target = targetName(name, selection);
        tables.push({
          name,
          target,
          clauses,
          columns: await this.#columns(name, clauses, selection),
        });
      } catch (error) {
        this.#signal.throwIfAborted();
        throw new Error(
          `cannot import table ${escapeIdentifier(name)}: ${messageOf(error)}; --exclude-table leaves the table out`,
        );
      }
    }
    return tables;
  }

  async #columns(
    table: string,
    { collations, module }: TableClauses,
    selection: Selection,
  ): Promise<SqliteColumn[]> {
    const declared = this.all<DeclaredColumn>(
      `SELECT name, type AS declared, "notnull" AS required, dflt_value AS defaultSql, pk
         FROM pragma_table_xinfo(?) WHERE hidden <> 1 ORDER BY cid`,
      table,
    );
    // Only the rowid links a full-text entry to the row that it describes.
    if (/^fts\d$/i.test(module ?? '') && !selection.dataOnly)
      declared.push({ name: 'rowid', declared: 'INTEGER', required: 0, defaultSql: null, pk: 0 });
    const columns = declared.map((column) => ({
      ...column,
      target: targetName(column.name, selection),
      collation: collations.get(column.name),
      candidates: candidateTypes(column.declared),
      hasScalars: false,
      hasNulls: false,
      suspect: false,
    }));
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
        column.hasNulls ||= value === null;
        if (value === null) continue;
        column.candidates = column.candidates.filter((type) => type.holds(value));
        column.hasScalars ||= typeof value !== 'object';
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

  /** Whether an SQLite expression is true for any row. Unlike a WHERE clause, this can be cancelled. */
  async some(table: string, condition: string): Promise<boolean> {
    let found = false;
    await this.scan(table, [`(${condition}) IS TRUE`], ([value]) => {
      found ||= value === 1n;
    });
    return found;
  }

  async scan(
    table: string,
    expressions: readonly string[],
    visit: (row: Row) => Promise<void> | void,
  ): Promise<void> {
    const select = this.#db.prepare(`SELECT ${expressions.join()} FROM ${escapeIdentifier(table)}`);
    select.setReadBigInts(true);
    select.setReturnArrays(true);
    let count = 0;
    for (const row of select.iterate()) {
      const pending = visit(row as unknown as Row);
      if (pending !== undefined) await pending;
      if (count++ % ROWS_PER_TURN !== 0) continue;
      this.position = `${escapeIdentifier(table)}, row ${count}`;
      // node:sqlite is synchronous; signals and progress need the event loop.
      await setImmediate();
      this.#signal.throwIfAborted();
    }
  }

  /** The highest key that AUTOINCREMENT has handed out, which may since have been deleted. */
  counter(table: string): bigint {
    if (this.all("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'").length === 0)
      return 0n;
    const [row] = this.all<{ seq: string | null }>(
      'SELECT CAST(max(CAST(seq AS INTEGER)) AS TEXT) AS seq FROM sqlite_sequence WHERE name = ?',
      table,
    );
    return BigInt(row?.seq ?? 0);
  }

  close(): void {
    this.#db.close();
  }
}

/** An existing table may have the first 63 bytes of a longer name, to which PostgreSQL has cut it. */
function targetName(name: string, { lowerCaseNames, dataOnly }: Selection): string {
  if (name === '' || (Buffer.byteLength(name) > 63 && !dataOnly))
    throw new Error(`PostgreSQL needs names of 1 to 63 bytes; rename ${escapeIdentifier(name)}`);
  return lowerCaseNames ? fold(name) : name;
}
