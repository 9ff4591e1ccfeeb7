/**
 * pg_restore and logical replication run with an empty search_path. A function that an index or a
 * constraint calls then fails if its body has unqualified names. PL/pgSQL only fails on a row, so
 * restoring the schema would not show it: the expressions are tried on a few rows of the source.
 */
import { escapeLiteral } from 'pg';
import type { Connection } from './connection.ts';
import type { Excluded } from './exclusions.ts';
import { applicationPath } from './settings.ts';
import { IMPORTED, USER_SCHEMAS } from './tables.ts';

const SAMPLE_ROWS = 100;
const SAMPLE_MS = 5000;

/** `$2`: materialized views count too, because PostgreSQL 17 refreshes them with an empty search_path. */
const USES = `
  WITH uses (class, id, relation, expression) AS (
    SELECT 'pg_class'::regclass::oid, indexrelid, indrelid, concat_ws(', ', pg_get_expr(indexprs, indrelid), pg_get_expr(indpred, indrelid))
      FROM pg_index WHERE indisvalid AND (indexprs IS NOT NULL OR indpred IS NOT NULL)
    UNION ALL SELECT tableoid, oid, conrelid, pg_get_expr(conbin, conrelid) FROM pg_constraint
      WHERE contype = 'c' AND conrelid <> 0 AND convalidated
    UNION ALL SELECT k.tableoid, k.oid, attrelid, format('%I::text::%s', attname, atttypid::regtype)
      FROM pg_constraint k JOIN pg_attribute ON atttypid = contypid WHERE contype = 'c' AND contypid <> 0
    UNION ALL SELECT class, id, adrelid, pg_get_expr(adbin, adrelid)
      FROM pg_attrdef d JOIN pg_attribute ON (attrelid, attnum) = (adrelid, adnum),
        LATERAL (VALUES (d.tableoid, d.oid), ('pg_class'::regclass::oid, adrelid)) v (class, id) WHERE attgenerated <> ''
    UNION ALL SELECT tableoid, oid, ev_class, NULL FROM pg_rewrite
      WHERE $2 AND ev_class IN (SELECT oid FROM pg_class WHERE relkind = 'm' AND relispopulated))
  SELECT class || ' ' || id AS object, pg_describe_object(class, id, 0) AS name, relowner::regrole AS owner,
    json_agg(DISTINCT p.oid::regprocedure::text) AS functions, string_agg(DISTINCT pronamespace::regnamespace::text, ', ') AS schemas,
    CASE WHEN expression IS NULL THEN format('SELECT * FROM (%s) v', rtrim(pg_get_viewdef(relation), ';'))
      ELSE format('SELECT %s FROM %s', expression, relation::regclass) END AS query
  FROM uses JOIN pg_class r ON r.oid = relation JOIN pg_depend ON (classid, objid) = (class, id)
  LEFT JOIN pg_operator o ON (refclassid, refobjid) = (o.tableoid, o.oid)
  JOIN pg_proc p ON p.oid = CASE WHEN refclassid = p.tableoid THEN refobjid ELSE oprcode END
  WHERE relation IN (SELECT c.oid FROM ${IMPORTED} AND relkind IN ('r', 'p', 'm'))
    AND prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('c', 'internal'))
    AND NOT EXISTS (SELECT FROM unnest(proconfig) setting WHERE setting LIKE 'search_path=%')
  GROUP BY class, id, relation, relowner, expression ORDER BY 2`;

type Use = Record<'object' | 'name' | 'owner' | 'functions' | 'schemas' | 'query', string>;

export async function searchPathProblems(
  source: Connection,
  excluded: Excluded,
  targetVersion: number,
): Promise<string[]> {
  const uses = await source.query<Use>(USES, [excluded.relations, targetVersion >= 17]);
  const configured = (await applicationPath(source)).replace('"$user", ', '');
  const all = await source.column(`SELECT oid::regnamespace FROM ${USER_SCHEMAS} s`);
  const problems = new Map<string, string>();
  for (const use of uses) {
    if (excluded.objects.has(use.object) || problems.has(use.functions)) continue;
    const failure = await sample(source, use, 'pg_catalog');
    if (failure === null) continue;
    for (const path of [configured, `${use.schemas}, ${configured}`, all.join(', ')]) {
      if ((await sample(source, use, path)) !== null) continue;
      const remedy = (JSON.parse(use.functions) as string[]).map(
        (name) => `ALTER FUNCTION ${name} SET search_path = ${path}`,
      );
      problems.set(
        use.functions,
        `${use.name.replace(/^rule \S+ on /, '')} calls a function that depends on search_path (${failure}); run in the source: ${remedy.join('; ')}`,
      );
      break;
    }
  }
  return [...problems.values()];
}

/** Why the query failed, or null. The owner's code runs with the owner's rights and cannot write. */
async function sample(source: Connection, use: Use, path: string): Promise<string | null> {
  const body = `BEGIN
    IF pg_has_role(${escapeLiteral(use.owner)}::regrole, 'MEMBER') THEN SET LOCAL ROLE ${use.owner}; END IF;
    PERFORM set_config('search_path', ${escapeLiteral(path)}, true);
    EXECUTE ${escapeLiteral(`${use.query} LIMIT ${SAMPLE_ROWS}`)};
    EXCEPTION WHEN query_canceled THEN NULL; END`;
  const failure = await source.rejection(
    `BEGIN READ ONLY; SET LOCAL statement_timeout = ${SAMPLE_MS}; DO ${escapeLiteral(body)}`,
  );
  await source.query('ROLLBACK');
  return failure;
}
