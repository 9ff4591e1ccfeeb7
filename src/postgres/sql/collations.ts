/** Finds the versioned collations that a database uses, and what depends on their sort order. */
import { VERSION_MARKS } from '../../core/model/collations.ts';
import { type DependentIndex, IS_MARKED, indexesWhere, textOf } from './index-marks.ts';

export interface UsedCollation {
  /** Quoted and qualified. Null: the database's default. */
  readonly name: string | null;
  readonly provider: string;
  readonly locale: string;
  /** The version with which the indexes were built. */
  readonly recorded: string;
  /** The version that the running server provides. Null: the collation has none, or it is unknown. */
  readonly actual: string | null;
  /** initdb creates the record of its version, and pg_upgrade does not carry it over. */
  readonly isPredefined: boolean;
  /** The statement that records the present version. Null: none is recorded. */
  readonly refresh: string | null;
  readonly indexes: readonly DependentIndex[];
  /** Descriptions of the partition bounds and constraints that compare with it. */
  readonly conditions: readonly string[];
  /** Those of `conditions` that belong to a table, whose rows can be checked. */
  readonly rules: readonly RowRule[];
}

/** From a filter that admits collations without a recorded version, as with musl or before PostgreSQL 15. */
export type AnyCollation = Omit<UsedCollation, 'recorded'> & { readonly recorded: string | null };

export interface RowRule {
  /** One of `conditions`. */
  readonly description: string;
  readonly table: number;
  /** Null: the rule is the table's partition key. */
  readonly constraint: number | null;
}

/** Settings that turn off whatever relies on the order of stored rows. Queries become slower, but find all rows. */
export const WITHOUT_SORT_ORDER = {
  enable_indexscan: 'off',
  enable_indexonlyscan: 'off',
  enable_bitmapscan: 'off',
  enable_partition_pruning: 'off',
  constraint_exclusion: 'off',
};

const DEFAULT_OID = 100;
/** Objects below this OID have no rows in pg_depend. */
const FIRST_UNPINNED_OID = 12_000;
const FIRST_USER_OID = 16_384;

/** Types that compare text inside, for which an index records no collation. Multiranges exist from PostgreSQL 14 on. */
const types = (version: number): string => `containers (inside, outside) AS MATERIALIZED (
    SELECT greatest(typelem, typbasetype), oid FROM pg_type
    UNION SELECT rngsubtype, rngtypid FROM pg_range
    ${version < 14 ? '' : 'UNION SELECT rngtypid, rngmultitypid FROM pg_range'}
    UNION SELECT atttypid, reltype FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE attnum > 0 AND reltype <> 0
  ), types (type, id) AS (
    SELECT 'jsonb'::regtype::oid, ${DEFAULT_OID}::oid
    UNION SELECT rngtypid, rngcollation FROM pg_range WHERE rngcollation <> 0
    UNION SELECT reltype, attcollation FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE attcollation <> 0 AND reltype <> 0
    UNION SELECT outside, id FROM types JOIN containers ON inside = type)`;

const collationsIn = (tree: string): string =>
  `SELECT m[1]::oid FROM regexp_matches(${tree}, ':[A-Za-z]*coll[A-Za-z]* ([0-9]+)', 'g') m`;

/** GIN compares the keys of jsonb bytewise. The body of a user's function may compare any text. */
const INDEXES = `indexes (indexrelid, id) AS (
    SELECT indexrelid, id FROM pg_index,
      LATERAL (SELECT unnest(indcollation::oid[]) UNION ${collationsIn('concat(indexprs, indpred)')}) found (id)
    UNION SELECT indexrelid, id FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_am m ON m.oid = relam
      JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey) JOIN types ON type = atttypid
      WHERE amname <> 'gin' OR type <> 'jsonb'::regtype
    UNION SELECT attrelid, id FROM pg_attribute JOIN types ON type = atttypid
    UNION SELECT objid, ${DEFAULT_OID} FROM pg_depend
      WHERE classid = 'pg_class'::regclass AND refclassid = 'pg_proc'::regclass AND refobjid >= ${FIRST_USER_OID})`;

/** Lists and hashes need only equality, which a deterministic collation decides bytewise. */
const CONDITIONS = `conditions (description, id, relid, constraint_id) AS (
    SELECT 'the partition bounds of ' || partrelid::regclass, id, partrelid, NULL::oid FROM pg_partitioned_table,
      LATERAL (SELECT oid FROM pg_collation WHERE oid = ANY (partcollation) AND (partstrat = 'r' OR NOT collisdeterministic)
        UNION ${collationsIn('partexprs::text')}) found (id)
    UNION SELECT format('the constraint %I of %s', conname, CASE conrelid WHEN 0 THEN contypid::regtype::text ELSE conrelid::regclass::text END),
        id, conrelid, k.oid
      FROM pg_constraint k, regexp_matches(conbin::text, ':opno ([0-9]+) [^{]*:inputcollid ([0-9]+)', 'g') m,
        LATERAL (SELECT m[2]::oid) found (id)
      WHERE conislocal AND (SELECT oprname FROM pg_operator WHERE oid = m[1]::oid) IN ('<', '<=', '>', '>='))`;

/** The columns for the locale differ between versions, and databases have no recorded version before 15. */
const candidates = (version: number, unversioned: boolean): string => `candidates AS (
    SELECT ${DEFAULT_OID}::oid AS id, NULL AS name, coalesce(j->>'datlocprovider', 'c') AS provider,
      coalesce(j->>'datlocale', j->>'daticulocale', j->>'datcollate') AS locale, j->>'datcollversion' AS recorded,
      ${version < 15 ? 'NULL' : 'pg_database_collation_actual_version(oid)'} AS actual
    FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()
    UNION ALL SELECT oid, oid::regcollation::text, collprovider::text,
      coalesce(j->>'colllocale', j->>'colliculocale', j->>'collcollate'), collversion, pg_collation_actual_version(oid)
    FROM pg_collation c, to_jsonb(c) j WHERE ${unversioned ? `oid <> ${DEFAULT_OID}` : 'collversion IS NOT NULL'} AND (oid >= ${FIRST_USER_OID}
      OR oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)
      OR oid < ${FIRST_UNPINNED_OID}))`;

const IS_PENDING = `recorded = actual || '${VERSION_MARKS.pending}'`;

const FILTERS = {
  all: 'recorded IS NOT NULL',
  mismatched: 'recorded <> actual',
  'also unversioned': 'true',
  'from a library': `provider = 'i' OR provider = 'c' AND locale !~* '^(C|C[.].*|POSIX)$'`,
};

/**
 * One row, whose column `collations` lists {@link UsedCollation}s. It takes no lock on a user's table.
 * The session's search_path must be pg_catalog, so that names are qualified.
 */
export function collationsQuery(version: number, which: keyof typeof FILTERS): string {
  return `WITH RECURSIVE ${types(version)}, ${INDEXES}, ${CONDITIONS}, ${candidates(version, which === 'also unversioned')}, used AS MATERIALIZED (
    SELECT k.*, name IS NOT NULL AND id < ${FIRST_USER_OID} AS "isPredefined",
      CASE WHEN recorded IS NOT NULL THEN coalesce('ALTER COLLATION ' || name || ' REFRESH VERSION',
        format('ALTER DATABASE %I REFRESH COLLATION VERSION', current_database())) END AS refresh,
      ${indexesWhere(`c.oid >= ${FIRST_USER_OID} AND c.oid IN (SELECT i.indexrelid FROM indexes i WHERE i.id = k.id)
        AND (${IS_MARKED} OR indisvalid AND ${which === 'mismatched' ? `NOT ${IS_PENDING}` : 'true'})`)} AS indexes,
      ARRAY(SELECT description FROM conditions c WHERE c.id = k.id ORDER BY 1) AS conditions,
      ARRAY(SELECT json_build_object('description', description, 'table', relid::int8, 'constraint', constraint_id::int8)
        FROM conditions c WHERE c.id = k.id AND relid <> 0 ORDER BY description) AS rules
    FROM candidates k WHERE ${FILTERS[which]})
  SELECT ARRAY(SELECT to_json(u) FROM used u WHERE name IS NULL OR id >= ${FIRST_UNPINNED_OID}
    OR cardinality(indexes) + cardinality(conditions) > 0 ORDER BY name NULLS FIRST) AS collations`;
}

/**
 * A cheap condition that is false if no collation of the database has another version. One predefined collation of
 * each library stands for the unused ones.
 */
export function mayMismatch(version: number): string {
  const ofDatabase = `EXISTS (SELECT FROM pg_database
    WHERE datname = current_database() AND datcollversion <> pg_database_collation_actual_version(oid))`;
  return `${version < 15 ? 'false' : ofDatabase} OR EXISTS (SELECT FROM (SELECT oid, collversion FROM pg_collation
    WHERE collversion IS NOT NULL AND (oid NOT BETWEEN ${FIRST_UNPINNED_OID} AND ${FIRST_USER_OID - 1} OR collname = 'sv-x-icu'
      OR oid = (SELECT min(oid) FROM pg_collation WHERE collprovider = 'c' AND collversion IS NOT NULL)
      OR oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)) OFFSET 0) c
    WHERE collversion <> pg_collation_actual_version(oid))`;
}

/**
 * Statements for single-user mode that print the version of a locale. They use a row that is rolled back, because
 * CREATE COLLATION would refuse a locale that does not suit the database's encoding.
 */
export function providedVersionStatements(provider: string, locale: string): string[] {
  const row = { oid: 1, collname: 'tenure', collprovider: provider };
  const locales = { collcollate: locale, colliculocale: locale, colllocale: locale };
  const fields = `${textOf(JSON.stringify({ ...row, ...locales }))}::json`;
  return [
    'BEGIN',
    `INSERT INTO pg_collation SELECT r.* FROM pg_collation c, json_populate_record(c, ${fields}) r WHERE c.collname = 'C'`,
    "SELECT coalesce(pg_collation_actual_version(1), '') AS provided",
    'ROLLBACK',
  ];
}

/** Empty: the locale has no version. Undefined: the statements have failed. */
export function providedVersionIn(output: string): string | undefined {
  return /provided = "([^"]*)"/.exec(output)?.[1];
}
