/** What the --exclude options leave out of a PostgreSQL source, with everything that depends on it. */

import { LOOKUP_SCHEMAS } from '../postgres/sql/pooler-lookup.ts';
import type { Connection } from './connection.ts';
import { matching } from './patterns.ts';
import type { ImportRequest } from './request.ts';
import { quotedColumn, USER_SCHEMAS } from './tables.ts';

export interface Excluded {
  readonly schemas: readonly string[];
  readonly extensions: readonly string[];
  /** Quoted and qualified. */
  readonly relations: readonly string[];
  /** `catalog OID` and `object OID`, as in the table of contents of an archive. */
  readonly objects: ReadonlySet<string>;
  /** The quoted, unqualified names of the members of `extensions`. */
  readonly members: ReadonlySet<string>;
  /** Descriptions of the objects that were not asked for, but cannot exist without those that were. */
  readonly dependents: readonly string[];
}

interface Named {
  readonly class: string;
  readonly id: string;
  readonly name: string;
  readonly qualified?: string;
}

const CANDIDATES = {
  table: `SELECT c.tableoid AS class, c.oid AS id, relname AS name, nspname || '.' || relname AS qualified
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE n.oid IN ${USER_SCHEMAS} AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')`,
  schema: `SELECT tableoid AS class, oid AS id, nspname AS name FROM pg_namespace WHERE oid IN ${USER_SCHEMAS}`,
  extension: 'SELECT tableoid AS class, oid AS id, extname AS name FROM pg_extension',
};

/** Follows dependencies as DROP CASCADE does: an internal part, such as a view's rule, takes its owner along. */
const CLOSURE = `
  WITH RECURSIVE edges AS MATERIALIZED (
    SELECT refclassid, refobjid, classid, objid FROM pg_depend WHERE $3 OR deptype <> 'n'
      OR refclassid = 'pg_namespace'::regclass
    UNION ALL SELECT classid, objid, refclassid, refobjid FROM pg_depend WHERE deptype = 'i'
  ), asked (class, id) AS (SELECT * FROM unnest($1::oid[], $2::oid[])
  ), gone (class, id) AS (
    TABLE asked UNION SELECT classid, objid FROM gone JOIN edges ON (refclassid, refobjid) = (class, id)
  ), parts AS (
    TABLE asked UNION SELECT classid, objid FROM pg_depend JOIN gone ON (refclassid, refobjid) = (class, id)
     WHERE objsubid = 0 AND (deptype <> 'n' OR class = 'pg_namespace'::regclass AND classid <> 'pg_extension'::regclass))
  SELECT class, id, pg_describe_object(class, id, 0) AS description,
    CASE WHEN relkind IN ('r', 'p', 'v', 'm', 'f', 'S') THEN format('"%s"."%s"',
      replace(nspname, '"', '""'), replace(relname, '"', '""')) END AS relation,
    (SELECT extname FROM pg_extension e WHERE (e.tableoid, e.oid) = (class, id)) AS extension,
    parts.id IS NULL AS dependent,
    relkind IN ('r', 'p') OR class = 'pg_attrdef'::regclass
      OR EXISTS (SELECT FROM pg_constraint k WHERE (k.tableoid, k.oid) = (class, id) AND contype = 'c') AS essential
  FROM gone LEFT JOIN parts USING (class, id) LEFT JOIN pg_class c ON (c.tableoid, c.oid) = (class, id)
  LEFT JOIN pg_namespace n ON n.oid = relnamespace ORDER BY 3`;

type Gone = Record<'class' | 'id' | 'description', string> &
  Record<'relation' | 'extension' | 'dependent' | 'essential', string | null>;

const MEMBERS = `
  SELECT quote_ident(regexp_replace(object_names[cardinality(object_names)], '^.*[.]|"', '', 'g'))
    FROM pg_depend JOIN pg_extension e ON (refclassid, refobjid) = (e.tableoid, e.oid),
      pg_identify_object_as_address(classid, objid, 0)
   WHERE deptype = 'e' AND extname = ANY ($1)`;

export async function resolveExclusions(
  source: Connection,
  request: ImportRequest,
): Promise<Excluded> {
  const find = async (kind: keyof typeof CANDIDATES, patterns?: readonly string[]) =>
    matching(
      `--exclude-${kind}`,
      patterns,
      await source.query<Named>(CANDIDATES[kind]),
      ({ name, qualified = name }) => [name, qualified],
    );
  const schemas = [
    ...(await find('schema', request.excludeSchema)),
    ...(await source.query<Named>(`${CANDIDATES.schema} AND oid IN ${LOOKUP_SCHEMAS}`)),
  ];
  const asked = [
    ...schemas,
    ...(await find('table', request.excludeTable)),
    ...(await find('extension', request.excludeExtension)),
  ];
  // The target of --data-only has its own schema, so a table that needs something excluded is still filled.
  const ids = [asked.map((one) => one.class), asked.map(({ id }) => id), !request.dataOnly];
  const gone = asked.length === 0 ? [] : await source.query<Gone>(CLOSURE, ids);
  const dependents = gone.filter(({ dependent }) => dependent === 't');
  // pg_dump writes these inside CREATE TABLE or CREATE DOMAIN.
  const essential = dependents.filter((one) => one.essential === 't');
  if (essential.length > 0)
    throw new Error(
      `what you excluded is needed by ${essential.map(({ description }) => description).join(', ')}; exclude their tables too`,
    );
  const extensions = gone.flatMap(({ extension }) => extension ?? []);
  return {
    schemas: schemas.map(({ name }) => name),
    extensions,
    relations: gone.flatMap(({ relation }) => relation ?? []),
    objects: new Set(gone.map((one) => `${one.class} ${one.id}`)),
    members: new Set(await quotedColumn(source, MEMBERS, [extensions])),
    dependents: dependents.map(({ description }) => description),
  };
}
