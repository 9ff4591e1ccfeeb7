/**
 * Repairs one database after a change of its collations, in three stages: {@link markOutdated}, {@link withdrawIndexes}
 * and {@link rebuildAndRefresh}. Each leaves its result in the catalogs, so that any later primary can go on. Without the
 * second stage, clients use the outdated indexes until they are rebuilt.
 */
import { messageOf } from '../../base/errors.ts';
import { VERSION_MARKS } from '../../core/model/collations.ts';
import { type AnyCollation, collationsQuery } from './collations.ts';
import {
  DELETE_ENDED_MARKS,
  type DependentIndex,
  INTERRUPTED_TABLES,
  IS_LEFTOVER,
  IS_MARKED,
  indexesWhere,
  invalidateStatements,
  markStatements,
  textOf,
} from './index-marks.ts';
import { type Maintenance, type SessionSettings, searchPathOf } from './maintenance.ts';
import { findMisplacedRows } from './misplaced-rows.ts';

export interface Outdated {
  readonly collations: readonly AnyCollation[];
  /** The indexes that are marked, which may also be for a changed function. */
  readonly marked: readonly DependentIndex[];
}

export interface Rebuilt {
  readonly rebuilt: number;
  /** The statements that remain to be run, with the reason. */
  readonly left: readonly string[];
  /** Descriptions of the constraints whose values were not checked. */
  readonly unchecked: readonly string[];
}

/** A prepared transaction keeps its locks until a client ends it, and no client is admitted meanwhile. */
const WITHOUT_CLIENTS = { lock_timeout: '10s' };

/** Otherwise the version of a collation would be wrong when it is first used. Those in use have been marked. */
const REFRESH_UNUSED = `UPDATE pg_collation SET collversion = pg_collation_actual_version(oid)
  WHERE collversion NOT LIKE '% (reindex %' AND collversion <> pg_collation_actual_version(oid)`;

export async function readOutdated(
  database: Maintenance,
  version: number,
  which: 'mismatched' | 'from a library' = 'mismatched',
): Promise<Outdated> {
  return await database.select<Outdated>(
    `SELECT collations, ${indexesWhere(IS_MARKED)} AS marked FROM (${collationsQuery(version, which)}) found`,
  );
}

/** Each index once. Unique ones come first, because they admit duplicates until they are rebuilt. */
export function distinctIndexes({ collations, marked }: Outdated): DependentIndex[] {
  const all = [...collations.flatMap((one) => one.indexes), ...marked];
  const byName = new Map(all.map((one) => [one.name, one]));
  return [...byName.values()].toSorted((a, b) => Number(b.isUnique) - Number(a.isUnique));
}

/** Whether all valid indexes of the collation suit this server. */
export const isPending = ({ recorded, actual }: AnyCollation): boolean =>
  recorded === `${actual}${VERSION_MARKS.pending}`;

/** The recorded version without a mark. */
export const formerVersion = (recorded: string): string => recorded.replace(/ \(reindex .*/, '');

function recordStatement({ name }: AnyCollation, version: string): string {
  return name === null
    ? `UPDATE pg_database SET datcollversion = ${textOf(version)} WHERE datname = current_database()`
    : `UPDATE pg_collation SET collversion = ${textOf(version)} WHERE oid = to_regcollation(${textOf(name)})`;
}

const inOneTransaction = (statements: readonly string[]): string =>
  `DO $$ BEGIN ${statements.join('; ')}; END $$`;

/**
 * Once this server has written one index entry, no library suits the whole index. The marks let a later primary see
 * that, also one that has the former library.
 */
export async function markOutdated(database: Maintenance, outdated: Outdated): Promise<void> {
  const versions = outdated.collations.flatMap((one) =>
    one.recorded === null || isPending(one)
      ? []
      : recordStatement(one, formerVersion(one.recorded) + VERSION_MARKS.unfinished),
  );
  const marks = markStatements(distinctIndexes(outdated));
  await database.run(inOneTransaction([...versions, ...marks, REFRESH_UNUSED]));
}

/**
 * Ends the use of the marked indexes. No client may be connected.
 *
 * An ordinary index is made invalid, which only slows queries. That is not enough for a unique index or an exclusion
 * constraint: it would still admit duplicates, ON CONFLICT would fail, the table would lose its replica identity, and
 * pg_dump would leave the constraint out. These are therefore rebuilt here, and made invalid only if that fails.
 * @returns how many were rebuilt
 */
export async function withdrawIndexes(database: Maintenance, outdated: Outdated): Promise<number> {
  const inUse = distinctIndexes(outdated).filter((one) => one.isValid);
  const invalid: DependentIndex[] = [];
  for (const index of inUse) {
    const isConstraint = index.isUnique || index.isExclusion;
    if (!isConstraint || (await reindex(database, index, '', WITHOUT_CLIENTS)) !== null)
      invalid.push(index);
  }
  const versions = outdated.collations.flatMap((one) =>
    one.recorded === null ? [] : recordStatement(one, `${one.actual}${VERSION_MARKS.pending}`),
  );
  await database.run(inOneTransaction([...invalidateStatements(invalid), ...versions]));
  return inUse.length - invalid.length;
}

/**
 * Rebuilds the indexes while their tables stay in use. A collation's version is recorded only if all its indexes were
 * rebuilt and all its rows are in place, so an interrupted run can be repeated.
 * @throws Error the server does not answer
 */
export async function rebuildAndRefresh(
  database: Maintenance,
  outdated: Outdated,
): Promise<Rebuilt> {
  const { collations } = outdated;
  const { tables } = await database.select<{ tables: number[] }>(
    `SELECT ${INTERRUPTED_TABLES} AS tables`,
  );
  for (const table of tables) await dropLeftovers(database, table);
  const indexes = distinctIndexes(outdated);
  const failures = new Map<string, string[]>();
  for (const index of indexes) {
    const failure = await reindex(database, index, index.isExclusion ? '' : 'CONCURRENTLY ');
    if (failure !== null) failures.set(index.name, [`REINDEX INDEX ${index.name}; -- ${failure}`]);
    await dropLeftovers(database, index.tableOid);
  }
  const rebuilt = indexes.length - failures.size;
  const rules = new Map(
    collations.flatMap((one) => one.rules).map((one) => [one.description, one]),
  );
  for (const [description, rule] of rules) {
    const statements = await findMisplacedRows(database, rule);
    if (statements.length > 0) failures.set(description, statements);
  }
  const left = [...failures.values()].flat();
  for (const { refresh, indexes: dependent, conditions } of collations) {
    if (refresh === null) continue;
    const needed = [...dependent.map(({ name }) => name), ...conditions];
    if (needed.some((one) => failures.has(one))) left.push(`${refresh};`);
    else await database.run(refresh);
  }
  await database.run(DELETE_ENDED_MARKS);
  const unchecked = collations.flatMap((one) => one.conditions).filter((one) => !rules.has(one));
  return { rebuilt, left, unchecked: [...new Set(unchecked)] };
}

/**
 * Before PostgreSQL 17, the functions in an index run with the session's search_path, and many rely on it.
 * @returns why PostgreSQL refused, or null
 */
async function reindex(
  database: Maintenance,
  { name }: DependentIndex,
  option: '' | 'CONCURRENTLY ',
  settings: SessionSettings = {},
): Promise<string | null> {
  const { path } = await database.select<{ path: string | null }>(
    `SELECT (SELECT ${searchPathOf('c')} FROM pg_class c WHERE c.oid = to_regclass(${textOf(name)})) AS path`,
  );
  // It has been dropped meanwhile.
  if (path === null) return null;
  const statement = `REINDEX INDEX ${option}${name}`;
  database.announce(statement);
  return await database
    .run(statement, { ...settings, search_path: path })
    .then(() => null, messageOf);
}

/** They slow writes. */
async function dropLeftovers(database: Maintenance, table: number): Promise<void> {
  const { copies } = await database.select<{ copies: string[] }>(
    `SELECT ARRAY(SELECT indexrelid::regclass FROM pg_index JOIN pg_class c ON c.oid = indexrelid
      WHERE indrelid = ${table} AND ${IS_LEFTOVER}) AS copies`,
  );
  for (const copy of copies) await database.run(`DROP INDEX CONCURRENTLY IF EXISTS ${copy}`);
}
