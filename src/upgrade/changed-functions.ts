/**
 * Finds the indexes and stored values of a database that the new version would compute differently. pg_upgrade keeps
 * them as they are, and no catalog records that they are outdated.
 */
import type { Parts } from '../postgres/parts.ts';
import { type DependentIndex, indexesWhere } from '../postgres/sql/index-marks.ts';
import { select } from '../replacement/inspect.ts';

export interface Computed {
  readonly indexes: readonly DependentIndex[];
  /** Descriptions of columns and materialized views. */
  readonly values: readonly string[];
  /** Descriptions of partition bounds and constraints. */
  readonly conditions: readonly string[];
}

export interface Versions {
  readonly from: number;
  readonly to: number;
}

/** The names are regular expressions. */
interface Change {
  /** The major versions that bring it. Absent: all. */
  readonly versions?: readonly number[];
  /** A condition on the database, in SQL. */
  readonly when?: string;
  /** It applies only together with a Unicode collation of the builtin provider, whose version never changes. */
  readonly needsBuiltin?: true;
  readonly functions?: string;
  readonly operatorClasses?: string;
  readonly types?: string;
}

const TEXT_SEARCH = {
  functions: 'to_tsvector|to_tsquery|^ts_(lexize|headline|parse)',
  types: '^ts(vector|query)$',
};

/** Extend this with each new major version. */
const CHANGES: readonly Change[] = [
  // These update the Snowball stemmers. 14 also parses queries differently, and 18 folds case with the database's provider.
  { versions: [14, 15, 18, 19], ...TEXT_SEARCH },
  { versions: [14], functions: 'regex' },
  // Each version has newer Unicode tables, from which the rules of unaccent are generated too.
  { functions: '^unaccent|^(is_)?normalize|^unicode_' },
  {
    when: `EXISTS (SELECT FROM pg_ts_config_map JOIN pg_ts_dict d ON d.oid = mapdict
      JOIN pg_ts_template t ON t.oid = dicttemplate WHERE tmplname = 'unaccent')`,
    ...TEXT_SEARCH,
  },
  {
    needsBuiltin: true,
    functions: '^(lower|upper|initcap|casefold)$|regex|icn?like|^citext',
    operatorClasses: '^citext',
  },
  {
    versions: [18],
    when: "(SELECT provider <> 'c' FROM locale)",
    functions: '^show_trgm|similarity',
    operatorClasses: 'trgm',
  },
  // Its signatures fold case in another way, with libc too.
  { versions: [18], operatorClasses: 'ltree' },
];

const FIRST_USER_OID = 16_384;
const DEFAULT_COLLATION_OID = 100;
/** The languages `internal` and `c`, for which prosrc is the name of a symbol. */
const COMPILED = 'prolang IN (12, 13)';

const callsIn = (tree: string): string =>
  `SELECT m[1]::oid FROM regexp_matches(${tree}, 'funcid ([0-9]+)', 'g') m`;

/** The columns for the locale differ between versions. */
const LOCALE = `locale AS (
    SELECT coalesce(j->>'datlocprovider', 'c') AS provider, j->>'datlocale' AS name
    FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()
  ), builtin (id) AS MATERIALIZED (
    SELECT ${DEFAULT_COLLATION_OID}::oid FROM locale WHERE provider = 'b' AND name <> 'C'
    UNION SELECT oid FROM pg_collation c WHERE collprovider = 'b' AND to_jsonb(c)->>'colllocale' <> 'C')`;

/** PostgreSQL records no calls for a body that is a string, so each word in it counts as one. */
const CHANGED = `calls (caller, callee) AS MATERIALIZED (
    SELECT caller, p.oid FROM (
      SELECT DISTINCT oid AS caller, word FROM pg_proc, regexp_split_to_table(lower(prosrc), '[^[:alnum:]_]+') word
      WHERE oid >= ${FIRST_USER_OID} AND NOT ${COMPILED}) words
    JOIN pg_proc p ON word = substring(lower(proname::text COLLATE "C") FROM '[[:alnum:]_]+')
    UNION SELECT oid, id FROM pg_proc p, LATERAL (${callsIn("to_jsonb(p)->>'prosqlbody'")}) found (id)
      WHERE oid >= ${FIRST_USER_OID} AND prosrc = ''
  ), changed (id, needs_builtin) AS (
    SELECT oid, needs_builtin FROM pg_proc, changes WHERE ${COMPILED} AND (proname ~ functions OR prosrc ~ functions)
    UNION SELECT caller, needs_builtin FROM changed JOIN calls ON callee = id
  ), types (id) AS (
    SELECT oid FROM pg_type, changes WHERE typname ~ types AND oid < ${FIRST_USER_OID}
    UNION SELECT oid FROM types JOIN pg_type ON greatest(typelem, typbasetype) = id)`;

/** Everything that stores or constrains the result of an expression. A partition is named by its parent. */
const USES = `stored AS MATERIALIZED (
    SELECT attrelid, attnum, atttypid, attgenerated, CASE relkind WHEN 'm' THEN 'the materialized view ' || attrelid::regclass
      ELSE format('the column %s.%I', attrelid::regclass, attname) END AS name
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE c.oid >= ${FIRST_USER_OID} AND relkind IN ('r', 'p', 'm') AND relpersistence <> 't' AND NOT relispartition
      AND attnum > 0 AND NOT attisdropped AND attgenerated <> 'v'
  ), uses (kind, name, index, tree, classes, collations) AS (
    SELECT 'index', NULL, indexrelid, concat(indexprs, indpred), indclass::oid[], indcollation::oid[] FROM pg_index
    UNION ALL SELECT 'value', name, NULL, adbin::text, NULL, NULL
      FROM stored JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum WHERE attgenerated = 's'
    UNION ALL SELECT 'value', name, NULL, ev_action::text, NULL, NULL
      FROM stored JOIN pg_rewrite ON ev_class = attrelid WHERE attnum = 1 AND ev_type = '1'
    UNION ALL SELECT 'condition', 'the partition bounds of ' || partrelid::regclass, NULL, partexprs::text,
      partclass::oid[], partcollation::oid[] FROM pg_partitioned_table
    UNION ALL SELECT 'condition', format('the constraint %I of %s', conname,
        CASE conrelid WHEN 0 THEN contypid::regtype::text ELSE conrelid::regclass::text END), NULL, conbin::text, NULL, NULL
      FROM pg_constraint WHERE conislocal AND conbin IS NOT NULL AND oid >= ${FIRST_USER_OID})`;

const OUTDATED = `classes AS MATERIALIZED (
    SELECT oid AS id, needs_builtin FROM pg_opclass, changes WHERE opcname ~ operator_classes
  ), outdated AS MATERIALIZED (
    SELECT kind, name, index FROM (
      SELECT u.*, needs_builtin FROM uses u, LATERAL (${callsIn('tree')}) found (id) JOIN changed USING (id)
      UNION ALL SELECT u.*, needs_builtin FROM uses u JOIN classes c ON c.id = ANY (u.classes)) found
    WHERE NOT needs_builtin OR EXISTS (SELECT FROM builtin WHERE id = ANY (collations) OR tree ~ (':inputcollid ' || id || ' '))
    UNION SELECT 'value', name, NULL FROM stored JOIN types ON id = atttypid)`;

const namesOf = (kind: string): string =>
  `ARRAY(SELECT name FROM outdated WHERE kind = '${kind}' ORDER BY 1)`;

function rowOf({ when = 'true', needsBuiltin, functions, operatorClasses, types }: Change): string {
  const names = [functions, operatorClasses, types].map((one) => (one ? `'${one}'` : 'NULL::text'));
  return `SELECT ${names.join(', ')}, ${needsBuiltin === true} WHERE ${when}`;
}

/** Works before and after the upgrade, and takes no lock on a user's table. */
export function readComputed(
  parts: Parts,
  database: string,
  { from, to }: Versions,
): Promise<Computed> {
  const changes = CHANGES.filter(
    ({ versions }) => versions?.some((one) => from < one && one <= to) ?? true,
  );
  const sql = `WITH RECURSIVE ${LOCALE}, changes (functions, operator_classes, types, needs_builtin) AS MATERIALIZED (
      ${changes.map(rowOf).join(' UNION ALL ')}), ${CHANGED}, ${USES}, ${OUTDATED}
    SELECT ${namesOf('value')} AS "values", ${namesOf('condition')} AS conditions,
      ${indexesWhere('indisvalid AND c.oid IN (SELECT index FROM outdated)')} AS indexes`;
  return select(parts, sql, database);
}
