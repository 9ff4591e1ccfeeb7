/**
 * Marks in a database's catalogs that an index needs a rebuild. They are replicated, so every later primary knows.
 *
 * A mark is a row of pg_seclabel with the index's file number. pg_dump ignores such a row, and PostgreSQL deletes it
 * with its index. Any REINDEX therefore ends a mark, because it gives the index a new file. The mark also tells an
 * index that Tenure has made invalid from the remains of a user's failed CREATE INDEX CONCURRENTLY.
 */

export interface DependentIndex {
  /** Quoted and qualified. */
  readonly name: string;
  readonly tableOid: number;
  readonly bytes: number;
  readonly isUnique: boolean;
  readonly isExclusion: boolean;
  /** Queries use it. */
  readonly isValid: boolean;
}

const OWN_LABEL = "classoid = 'pg_class'::regclass AND provider = 'tenure'";

/** A condition on pg_index and its pg_class `c`: a failed or interrupted REINDEX CONCURRENTLY has left this copy. */
export const IS_LEFTOVER = "NOT indisvalid AND c.relname ~ '_cc(new|old)[0-9]*$'";

const HAS_LABEL = `EXISTS (SELECT FROM pg_seclabel WHERE objoid = indexrelid AND ${OWN_LABEL}
  AND (label = c.relfilenode::text OR NOT indisvalid))`;

/** A condition on pg_index and its pg_class `c`. */
export const IS_MARKED = `${HAS_LABEL} AND NOT (${IS_LEFTOVER})`;

/** The tables on which the rebuild of a marked index was interrupted after its new copy had taken over. */
export const INTERRUPTED_TABLES = `ARRAY(SELECT DISTINCT indrelid::int8 FROM pg_index JOIN pg_class c ON c.oid = indexrelid
  WHERE ${IS_LEFTOVER} AND ${HAS_LABEL})`;

export const HAS_MARKS = `EXISTS (SELECT FROM pg_index JOIN pg_class c ON c.oid = indexrelid
  WHERE indexrelid IN (SELECT objoid FROM pg_seclabel WHERE ${OWN_LABEL}) AND ${HAS_LABEL})`;

/** An array of {@link DependentIndex}. @param condition on pg_index and its pg_class `c` */
export const indexesWhere = (condition: string): string =>
  `ARRAY(SELECT json_build_object('name', indexrelid::regclass, 'tableOid', indrelid::int8,
      'bytes', relpages * current_setting('block_size')::int8, 'isUnique', indisunique, 'isExclusion', indisexclusion,
      'isValid', indisvalid)
    FROM pg_index JOIN pg_class c ON c.oid = indexrelid
    WHERE relkind = 'i' AND relpersistence <> 't' AND ${condition} ORDER BY indisunique DESC, relname)`;

/** An expression without quotes or line breaks, which would end a statement in single-user mode. */
export const textOf = (value: string): string =>
  `convert_from(decode('${Buffer.from(value).toString('hex')}', 'hex'), 'UTF8')`;

type Named = Pick<DependentIndex, 'name'>;

/** An index that has been dropped meanwhile is left out. */
const oidsOf = (indexes: readonly Named[]): string =>
  `SELECT to_regclass(name) FROM json_array_elements_text(${textOf(JSON.stringify(indexes.map(({ name }) => name)))}::json) name`;

/** Each statement is one line. */
export function markStatements(indexes: readonly Named[]): string[] {
  return [
    `DELETE FROM pg_seclabel WHERE ${OWN_LABEL} AND objoid IN (${oidsOf(indexes)})`,
    `INSERT INTO pg_seclabel SELECT oid, tableoid, 0, 'tenure', relfilenode FROM pg_class WHERE oid IN (${oidsOf(indexes)})`,
  ];
}

/**
 * PostgreSQL goes on writing to an invalid index, but plans no query with it. The change of the table's row makes
 * every session plan its prepared statements again, also on the standbys.
 */
export function invalidateStatements(indexes: readonly Named[]): string[] {
  return [
    `UPDATE pg_index SET indisvalid = false WHERE indexrelid IN (${oidsOf(indexes)})`,
    `UPDATE pg_class SET relhasindex = true WHERE oid IN (SELECT indrelid FROM pg_index WHERE indexrelid IN (${oidsOf(indexes)}))`,
  ];
}

/** A plain REINDEX leaves its index's row behind. */
export const DELETE_ENDED_MARKS = `DELETE FROM pg_seclabel WHERE ${OWN_LABEL}
  AND objoid NOT IN (SELECT indexrelid FROM pg_index JOIN pg_class c ON c.oid = indexrelid WHERE ${HAS_LABEL})`;
