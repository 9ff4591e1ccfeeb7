/** Reads which versioned collations the databases use, and which versions the server provides. */
import * as z from 'zod';
import type { Collations, CollationVersions } from '../../core/model/collations.ts';

type Rows = readonly (readonly unknown[])[];

/** One use of a collation, as a database's default or by its name. */
export interface FoundCollation {
  readonly name: string;
  readonly recorded: string | null;
  readonly actual: string | null;
}

/** Databases record the version of their default collation from this server_version_num on. */
const RECORDS_DEFAULT = 150_000;
const EQUALS = 'OPERATOR(pg_catalog.=)';

/** Swedish has rules of its own, so its version also changes with the locale data of ICU. */
export const LIBRARIES = `SELECT 'libc' AS library, pg_catalog.pg_collation_actual_version(pg_catalog.min(oid)) AS version
    FROM pg_catalog.pg_collation WHERE collprovider ${EQUALS} 'c' AND collversion IS NOT NULL
  UNION ALL SELECT 'ICU', pg_catalog.pg_collation_actual_version(pg_catalog.min(oid))
    FROM pg_catalog.pg_collation WHERE collname ${EQUALS} 'sv-x-icu'`;

const defaults = (version: number): string => `SELECT pg_catalog.to_json(d)::pg_catalog.text AS row,
    ${version < RECORDS_DEFAULT ? 'NULL' : 'pg_catalog.pg_database_collation_actual_version(oid)'} AS actual
  FROM pg_catalog.pg_database AS d WHERE datallowconn AND datconnlimit OPERATOR(pg_catalog.<>) -2`;

/** Rows of a kind, the row of pg_collation and the actual version. Collations such as `unicode` have no rows in pg_depend. */
export const NAMED_COLLATIONS = `SELECT 'collation', pg_catalog.to_json(c)::pg_catalog.text, pg_catalog.pg_collation_actual_version(c.oid)
    FROM pg_catalog.pg_collation c WHERE collversion IS NOT NULL AND (
      EXISTS (SELECT FROM pg_catalog.pg_depend WHERE refclassid ${EQUALS} c.tableoid AND refobjid ${EQUALS} c.oid)
      OR collprovider ${EQUALS} 'i' AND c.oid OPERATOR(pg_catalog.<) 12000
        AND EXISTS (SELECT FROM pg_catalog.pg_index WHERE c.oid ${EQUALS} ANY (indcollation)))`;

/** A row of pg_database or pg_collation. The columns for the locale differ between versions. */
const rowSchema = z.record(z.string(), z.unknown());

const textOrNull = (value: unknown): string | null => (typeof value === 'string' ? value : null);

/** Empty for a collation whose order no library decides. */
export function collationIn(json: unknown, actual: unknown): FoundCollation[] {
  const row = rowSchema.parse(JSON.parse(String(json)));
  const provider = row.collprovider ?? row.datlocprovider ?? 'c';
  const recorded = textOrNull(row.collversion ?? row.datcollversion);
  const locale = String(
    row.colllocale ??
      row.colliculocale ??
      row.collcollate ??
      row.datlocale ??
      row.daticulocale ??
      row.datcollate,
  );
  if (provider === 'i') return [{ name: `ICU ${locale}`, recorded, actual: textOrNull(actual) }];
  if (provider !== 'c' || /^(C|C\..*|POSIX)$/i.test(locale)) return [];
  return [{ name: 'libc', recorded, actual: textOrNull(actual) }];
}

/** What one session can read for the whole server. */
export interface ServerCollations {
  readonly libraries: CollationVersions;
  readonly defaults: readonly FoundCollation[];
}

/** @param version server_version_num */
export async function readServerCollations(
  query: (sql: string) => Promise<Rows>,
  version: number,
): Promise<ServerCollations> {
  const libraries = (await query(LIBRARIES)).filter(([, actual]) => typeof actual === 'string');
  const databases = await query(defaults(version));
  return {
    libraries: Object.fromEntries(libraries),
    defaults: databases.flatMap(([row, actual]) => collationIn(row, actual)),
  };
}

/** @param named oldest first, because one that was read before a restart may have another actual version */
export function collationsOf(
  server: ServerCollations,
  named: readonly FoundCollation[],
): Collations {
  const all = [...named, ...server.defaults];
  const provided = { ...server.libraries };
  for (const { name, actual } of all)
    if (actual !== null && !(name in server.libraries)) provided[name] = actual;
  const used = new Map(
    all.map(({ name, recorded }) => [`${name} ${recorded}`, { name, recorded }]),
  );
  return { used: [...used.values()], provided };
}
