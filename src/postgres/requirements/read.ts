/** Reads what a machine must have to run a copy of a server. */
import * as z from 'zod';
import { messageOf } from '../../base/errors.ts';

const names = z.array(z.string()).default([]);

export const requirementsSchema = z.object({
  extensions: z.array(z.object({ name: z.string(), databases: names })).default([]),
  /** As PostgreSQL is given them: a name, or a path that may begin with $libdir. */
  libraries: names,
  /** Further directories in which PostgreSQL looks for both. */
  folders: names,
  /** Those of the C library. */
  locales: names,
  icu: z.boolean().default(false),
  /** What could not be read, and why. */
  unknown: names,
});

export type Requirements = z.infer<typeof requirementsSchema>;
export type Query = (sql: string, database?: string) => Promise<readonly (readonly unknown[])[]>;

const CONNECTIONS = 4;

/** A database's owner chooses its search_path, and could define operators of these names. */
const EQUALS = 'OPERATOR(pg_catalog.=)';

const OF_SERVER = `SELECT name, setting FROM pg_catalog.pg_settings
  UNION ALL SELECT pg_catalog.split_part(s, '='::pg_catalog.text, 1), pg_catalog.split_part(s, '='::pg_catalog.text, 2)
    FROM pg_catalog.pg_db_role_setting, pg_catalog.unnest(setconfig) s
  UNION ALL SELECT 'plugin', plugin::pg_catalog.text FROM pg_catalog.pg_replication_slots WHERE plugin IS NOT NULL`;

/** The column datlocprovider exists from PostgreSQL 15 on. */
const DATABASES = 'SELECT pg_catalog.to_json(d)::pg_catalog.text FROM pg_catalog.pg_database d';

const databaseSchema = z.object({
  datname: z.string(),
  datcollate: z.string(),
  datctype: z.string(),
  datlocprovider: z.string().optional(),
  datallowconn: z.boolean(),
  datconnlimit: z.number(),
});

/** initdb imports every locale of the machine as a collation, so only those in use count. */
const OF_DATABASE = `SELECT 'extension', extname::pg_catalog.text FROM pg_catalog.pg_extension
  UNION SELECT 'library', probin FROM pg_catalog.pg_proc p
    WHERE p.oid OPERATOR(pg_catalog.>=) 16384 AND probin IS NOT NULL AND NOT EXISTS (
      SELECT FROM pg_catalog.pg_depend WHERE objid ${EQUALS} p.oid AND deptype ${EQUALS} 'e')
  UNION SELECT collprovider::pg_catalog.text, locale::pg_catalog.text
    FROM pg_catalog.pg_collation c, LATERAL (VALUES (collcollate), (collctype)) l (locale)
    WHERE EXISTS (SELECT FROM pg_catalog.pg_depend
      WHERE refclassid ${EQUALS} c.tableoid AND refobjid ${EQUALS} c.oid)`;

/**
 * @param query as a superuser
 * @param parameters that the copy will have, and this server may not have yet
 */
export async function readRequirements(
  query: Query,
  parameters: Readonly<Record<string, unknown>> = {},
): Promise<Requirements> {
  const unknown: string[] = [];
  const ask = (what: string, sql: string, database?: string): ReturnType<Query> =>
    query(sql, database).catch((error: unknown) => {
      unknown.push(`${what} (${messageOf(error)})`);
      return [];
    });
  const settings = [...(await ask('the settings', OF_SERVER)), ...Object.entries(parameters)];
  const listed = (pattern: RegExp, separator = ','): string[] =>
    settings
      .filter(([name]) => pattern.test(String(name)))
      .flatMap(([, value]) => String(value ?? '').split(separator))
      .map((one) => one.trim().replace(/^"(.*)"$/, '$1'));
  const databases = (await ask('the databases', DATABASES)).map(([row]) =>
    databaseSchema.parse(JSON.parse(String(row))),
  );
  const waiting = databases.filter((one) => one.datallowconn && one.datconnlimit !== -2).values();
  const found: { kind: unknown; name: string; database: string }[] = [];
  const visit = async (): Promise<void> => {
    for (const { datname: database } of waiting)
      for (const [kind, name] of await ask(`the database ${database}`, OF_DATABASE, database))
        found.push({ kind, name: String(name ?? ''), database });
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, visit));
  const named = (kind: string): string[] =>
    found.flatMap((one) => (one.kind === kind ? one.name : []));
  const locales = [
    ...databases.flatMap((one) => [one.datcollate, one.datctype]),
    ...listed(/^lc_/i),
    ...named('c'),
  ];
  const libraries = listed(/^((shared|session)_preload_libraries|archive_library|plugin)$/i);
  const plugins = distinct(listed(/^local_preload_libraries$/i)).map((one) =>
    one.includes('/') ? one : `$libdir/plugins/${one}`,
  );
  return {
    extensions: distinct(named('extension'), 'plpgsql').map((name) => ({
      name,
      databases: distinct(found.flatMap((one) => (one.name === name ? one.database : []))),
    })),
    libraries: distinct([...libraries, ...plugins, ...named('library')], 'pgoutput'),
    folders: distinct(
      listed(/^(dynamic_library|extension_control)_path$/i, ':'),
      '$libdir',
      '$system',
    ),
    locales: distinct(locales, 'C', 'POSIX'),
    icu: named('i').length > 0 || databases.some((one) => one.datlocprovider === 'i'),
    unknown,
  };
}

function distinct(values: readonly string[], ...builtIn: readonly string[]): string[] {
  return [...new Set(values)].filter((one) => one !== '' && !builtIn.includes(one)).sort();
}
