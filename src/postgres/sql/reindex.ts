/** Rebuilds indexes while their tables stay in use, and then records the new versions of their collations. */
import { messageOf } from '../../base/errors.ts';
import type { AnyCollation, DependentIndex } from './collations.ts';

/** One database of a primary. Each call needs its own connection, so that a failure does not affect the next. */
export interface Maintenance {
  /** Runs a query that returns one row, with pg_catalog as the search_path. */
  select<Row>(sql: string): Promise<Row>;
  /** Runs a statement that may take hours. */
  run(statement: string): Promise<void>;
  /** Reports a REINDEX that is about to run. */
  announce(statement: string): void;
}

export interface Rebuilt {
  readonly rebuilt: number;
  /** The statements that remain to be run, with PostgreSQL's reason for refusing them. */
  readonly left: readonly string[];
}

/** Each index once. Unique ones come first, because they admit duplicates until they are rebuilt. */
export function distinctIndexes(
  causes: readonly Pick<AnyCollation, 'indexes'>[],
): DependentIndex[] {
  const byName = new Map(causes.flatMap((one) => one.indexes).map((one) => [one.name, one]));
  return [...byName.values()].toSorted((a, b) => Number(b.isUnique) - Number(a.isUnique));
}

/**
 * A collation's version is refreshed only if all its indexes were rebuilt, so an interrupted run can be repeated.
 * @param others indexes that are outdated for another reason
 * @throws Error the server does not answer
 */
export async function rebuildAndRefresh(
  database: Maintenance,
  collations: readonly AnyCollation[],
  others: readonly DependentIndex[] = [],
): Promise<Rebuilt> {
  const indexes = distinctIndexes([...collations, { indexes: others }]);
  const left: string[] = [];
  const failed = new Set<string>();
  for (const index of indexes) {
    const failure = await rebuildIndex(database, index);
    if (failure === null) continue;
    failed.add(index.name);
    left.push(`REINDEX INDEX ${index.name}; -- ${failure}`);
  }
  for (const { refresh, indexes: dependent } of collations) {
    if (refresh === null) continue;
    if (dependent.some((one) => failed.has(one.name))) left.push(`${refresh};`);
    else await database.run(refresh);
  }
  return { rebuilt: indexes.length - failed.size, left };
}

/** @returns why PostgreSQL refused, or null */
async function rebuildIndex(
  database: Maintenance,
  { name, tableOid, isExclusion }: DependentIndex,
): Promise<string | null> {
  const statement = `REINDEX INDEX ${isExclusion ? '' : 'CONCURRENTLY '}${name}`;
  database.announce(statement);
  const failure = await database.run(statement).then(() => null, messageOf);
  // A failed or interrupted REINDEX CONCURRENTLY leaves an invalid copy, which slows writes.
  const { copies } = await database.select<{ copies: string[] }>(
    `SELECT ARRAY(SELECT indexrelid::regclass FROM pg_index JOIN pg_class c ON c.oid = indexrelid
      WHERE indrelid = ${tableOid} AND NOT indisvalid AND relname ~ '_cc(new|old)[0-9]*$') AS copies`,
  );
  for (const copy of copies) await database.run(`DROP INDEX CONCURRENTLY IF EXISTS ${copy}`);
  return failure;
}
