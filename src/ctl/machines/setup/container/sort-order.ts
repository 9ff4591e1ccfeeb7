/** Finds the databases whose indexes were built with another C library or ICU, and rebuilds them. */
import { identifier, literal, type Sql } from '../../../../machines/postgres/sql.ts';
import { type AnyCollation, collationsQuery } from '../../../../postgres/sql/collations.ts';

/** By database. */
export type ChangedCollations = ReadonlyMap<string, readonly AnyCollation[]>;

const DATABASES =
  'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1';
/** Databases record their collation's version from this version of PostgreSQL on. */
const RECORDS_VERSION = 15;

export async function changedCollations(sql: Sql, version: number): Promise<ChangedCollations> {
  const isChanged = ({ name, locale, recorded, actual }: AnyCollation): boolean =>
    name === null && version < RECORDS_VERSION
      ? !/^(C|C\..*|POSIX)$/i.test(locale)
      : recorded !== actual;
  const query = `SELECT to_json(collations)::text FROM (${collationsQuery(version, 'also unversioned')}) q`;
  const found = new Map<string, AnyCollation[]>();
  for (const database of (await sql(DATABASES)).flat().map(String)) {
    const [text] = (await sql(query, database)).flat();
    const changed = (JSON.parse(String(text)) as AnyCollation[]).filter(isChanged);
    if (changed.length > 0) found.set(database, changed);
  }
  return found;
}

function describe({ locale, provider, recorded, actual }: AnyCollation): string {
  const library = provider === 'i' ? 'ICU' : 'glibc';
  const former = recorded
    ? `${library} ${recorded}`
    : "an unknown C library, such as Alpine's musl";
  return `${locale} was sorted by ${former}, and this image has ${library} ${actual ?? ''}`.trim();
}

export function describeChanges(changed: ChangedCollations): string {
  const causes = new Set([...changed.values()].flat().map(describe));
  return `${[...causes].join('; ')} (databases ${[...changed.keys()].join(', ')})`;
}

/** What depends on the sort order, and is not repaired by REINDEX. */
export function dependentConditions(changed: ChangedCollations): string[] {
  return [...changed].flatMap(([database, collations]) =>
    collations.flatMap(({ conditions }) => conditions.map((one) => `${one} in ${database}`)),
  );
}

/** The versions are recorded last, so that an interrupted database is rebuilt again. */
export async function rebuildIndexes(
  sql: Sql,
  version: number,
  say: (line: string) => void,
): Promise<void> {
  for (const [database, collations] of await changedCollations(sql, version)) {
    say(`Rebuilding the indexes of ${database}`);
    // All of them, because another library also changes letter case and text search.
    await sql(`REINDEX DATABASE ${identifier(database)}`, database);
    // REFRESH VERSION refuses a collation that had no version.
    for (const { name } of collations)
      if (name !== null)
        await sql(
          `UPDATE pg_collation SET collversion = pg_collation_actual_version(oid) WHERE oid = ${literal(name)}::regcollation`,
          database,
        );
      else if (version >= RECORDS_VERSION)
        await sql(
          `UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid) WHERE datname = ${literal(database)}`,
        );
  }
}
