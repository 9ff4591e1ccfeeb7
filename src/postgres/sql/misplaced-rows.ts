/** Finds the rows that break their partition's bounds or a check constraint under a new sort order. No index repairs those. */
import { escapeLiteral } from 'pg';
import { messageOf } from '../../base/errors.ts';
import { type RowRule, WITHOUT_SORT_ORDER } from './collations.ts';
import { textOf } from './index-marks.ts';
import { type Maintenance, searchPathOf } from './maintenance.ts';

interface Check {
  /** Quoted and qualified, as are `owner`, `root` and `column`. */
  readonly table: string;
  readonly owner: string;
  readonly searchPath: string;
  readonly condition: string;
  /** The condition holds for the tables that inherit from this one too. */
  readonly isInherited: boolean;
  /** Of a partition: the table through which a row can move, and a column that may be assigned. */
  readonly root?: string;
  readonly column?: string;
}

const TABLE = `c.oid::regclass AS "table", relowner::regrole AS owner, ${searchPathOf('c')} AS "searchPath"`;

const partitionsOf = (table: number): string => `SELECT ${TABLE}, false AS "isInherited",
    pg_get_partition_constraintdef(c.oid) AS condition, pg_partition_root(c.oid) AS root,
    (SELECT quote_ident(attname) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
      ORDER BY attgenerated <> '' OR attidentity <> '', attnum LIMIT 1) AS "column"
  FROM pg_partition_tree(${table}) JOIN pg_class c ON c.oid = relid WHERE relkind = 'r'`;

const constraintOf = (oid: number): string => `SELECT ${TABLE}, NOT connoinherit AS "isInherited",
    pg_get_expr(conbin, conrelid) AS condition
  FROM pg_constraint k JOIN pg_class c ON c.oid = conrelid WHERE k.oid = ${oid} AND convalidated AND relkind <> 'f'`;

const BROKEN = 'rows that break the condition: ';

const SESSION = {
  // The planner must not assume that the condition holds.
  ...WITHOUT_SORT_ORDER,
  // A policy then causes an error instead of hiding rows.
  row_security: 'off',
  check_function_bodies: 'off',
  // No event trigger should see the function.
  session_replication_role: 'replica',
};

/** The query may call functions of the table's owner, which must not run as the superuser. It therefore goes into a function of that owner. */
function statementFor({ table, owner, condition, isInherited, searchPath }: Check): string {
  const query = `SELECT count(*) FROM ${isInherited ? '' : 'ONLY'} ${table} WHERE (${condition}) IS FALSE`;
  return `DO $$ DECLARE broken int8; creation text := format('CREATE FUNCTION pg_temp.count_broken() RETURNS int8
      LANGUAGE sql SECURITY DEFINER SET search_path FROM CURRENT AS %L', ${textOf(query)});
  BEGIN
    PERFORM set_config('search_path', ${textOf(`pg_catalog, ${searchPath}`)}, true);
    EXECUTE creation;
    SET LOCAL search_path = pg_catalog;
    EXECUTE 'ALTER FUNCTION pg_temp.count_broken() OWNER TO ' || ${textOf(owner)};
    SET LOCAL transaction_read_only = on;
    broken := pg_temp.count_broken();
    IF broken > 0 THEN RAISE '${BROKEN}%', broken; END IF;
  END $$`;
}

/** An UPDATE through the partitioned table moves a row that does not belong in its partition. */
function remedy({ table, condition, root, column }: Check, rule: RowRule, count: string): string {
  const where = `(${condition}) IS FALSE`;
  const name = escapeLiteral(table);
  return root === undefined
    ? `SELECT * FROM ${table} WHERE ${where}; -- correct the rows that break ${rule.description}: ${count}`
    : `UPDATE ${root} SET ${column} = ${column} WHERE tableoid = ${name}::regclass AND ${where}; -- rows in the wrong partition: ${count}`;
}

/** @returns a statement for each table with such rows, or that could not be checked */
export async function findMisplacedRows(database: Maintenance, rule: RowRule): Promise<string[]> {
  const query = rule.constraint === null ? partitionsOf(rule.table) : constraintOf(rule.constraint);
  const { checks } = await database.select<{ checks: Check[] }>(
    `SELECT ARRAY(SELECT to_json(one) FROM (${query}) one WHERE condition IS NOT NULL) AS checks`,
  );
  const left: string[] = [];
  for (const check of checks) {
    const failure = await database.run(statementFor(check), SESSION).then(() => null, messageOf);
    if (failure === null) continue;
    left.push(remedy(check, rule, failure.split(BROKEN)[1] ?? `unknown (${failure})`));
  }
  return left;
}
