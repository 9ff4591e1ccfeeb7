/** One constraint, default or index of an SQLite file, as a statement for PostgreSQL. */
import { escapeIdentifier as quote } from 'pg';
import type { Selection, SqliteFile, SqliteTable } from './file.ts';
import type { Obstacle } from './obstacles.ts';
import { fold } from './tokens.ts';

export interface Definition {
  /** Completes "… is not imported". */
  readonly what: string;
  /** Null: it cannot be translated. */
  readonly sql: string | null;
  readonly obstacles?: readonly Obstacle[];
}

export interface Translation {
  readonly file: SqliteFile;
  readonly tables: readonly SqliteTable[];
  readonly selection: Selection;
  /** The rehearsal works in pg_temp. */
  readonly schema: 'public' | 'pg_temp';
}

export function qualified(schema: string, { target }: SqliteTable): string {
  return `${schema}.${quote(target)}`;
}

/** A reference may spell a name in another case than its definition does. */
export function named<T extends { readonly name: string }>(
  candidates: readonly T[],
  name: string,
): T | undefined {
  return candidates.find((candidate) => fold(candidate.name) === fold(name));
}

/** The quoted name of an index or constraint. Null leaves it to PostgreSQL, which would cut a long one. */
export function objectName(name: string | null, { lowerCaseNames }: Selection): string | null {
  if (!name || Buffer.byteLength(name) > 63) return null;
  return quote(lowerCaseNames ? fold(name) : name);
}
