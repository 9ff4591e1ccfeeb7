/** Reads what a machine must have to run a copy of a server. */
import * as z from 'zod';
import { messageOf } from '../../base/errors.ts';
import type { Collations } from '../../core/model/collations.ts';
import {
  collationIn,
  collationsOf,
  NAMED_COLLATIONS,
  readServerCollations,
  type ServerCollations,
} from './collations.ts';

const names = z.array(z.string()).default([]);

export const requirementsSchema = z.object({
  /** Each with the libraries that its functions load, whose names may contain its version. */
  extensions: z
    .array(z.object({ name: z.string(), databases: names, libraries: names }))
    .default([]),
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
const OF_DATABASE = `SELECT 'extension' AS kind, extname::pg_catalog.text AS name, NULL AS extension FROM pg_catalog.pg_extension
  UNION SELECT 'library', probin, e.extname::pg_catalog.text FROM pg_catalog.pg_proc p
    LEFT JOIN pg_catalog.pg_depend d ON classid ${EQUALS} p.tableoid AND objid ${EQUALS} p.oid AND deptype ${EQUALS} 'e'
    LEFT JOIN pg_catalog.pg_extension e ON e.oid ${EQUALS} refobjid
    WHERE p.oid OPERATOR(pg_catalog.>=) 16384 AND probin IS NOT NULL
  UNION SELECT collprovider::pg_catalog.text, locale::pg_catalog.text, NULL
    FROM pg_catalog.pg_collation c, LATERAL (VALUES (collcollate), (collctype)) l (locale)
    WHERE EXISTS (SELECT FROM pg_catalog.pg_depend
      WHERE refclassid ${EQUALS} c.tableoid AND refobjid ${EQUALS} c.oid)
  UNION ${NAMED_COLLATIONS}`;

export interface ServerCatalog {
  readonly settings: Awaited<ReturnType<Query>>;
  readonly databases: readonly z.infer<typeof databaseSchema>[];
}

export async function readServer(query: Query): Promise<ServerCatalog> {
  const settings = await query(OF_SERVER);
  const rows = await query(DATABASES);
  return {
    settings,
    databases: rows.map(([row]) => databaseSchema.parse(JSON.parse(String(row)))),
  };
}

export function openDatabases({ databases }: ServerCatalog): string[] {
  return databases.flatMap((one) =>
    one.datallowconn && one.datconnlimit !== -2 ? one.datname : [],
  );
}

/** What one database uses. */
export interface Use {
  readonly database: string;
  /** `extension`, `library`, `collation` for a row of pg_collation, or the provider of a locale. */
  readonly kind: unknown;
  readonly name: string;
  /** Of a library: the extension whose functions load it. Of a collation: its actual version. */
  readonly detail: unknown;
}

export async function readUses(query: Query, database: string): Promise<Use[]> {
  const rows = await query(OF_DATABASE, database);
  return rows.map(([kind, name, detail]) => ({
    database,
    kind,
    name: String(name ?? ''),
    detail,
  }));
}

export function readCollations(
  query: Query,
  { settings }: ServerCatalog,
): Promise<ServerCollations> {
  const version = settings.find(([name]) => name === 'server_version_num')?.[1];
  return readServerCollations(query, Number(version ?? 0));
}

/** @param uses oldest first */
export function collationsIn(server: ServerCollations, uses: readonly Use[]): Collations {
  const named = uses.filter(({ kind }) => kind === 'collation');
  return collationsOf(
    server,
    named.flatMap(({ name, detail }) => collationIn(name, detail)),
  );
}

/**
 * @param query as a superuser
 * @param parameters that the copy will have, and this server may not have yet
 */
export async function readRequirements(
  query: Query,
  parameters: Readonly<Record<string, unknown>> = {},
): Promise<Requirements> {
  return (await readWithCollations(query, parameters)).requirements;
}

/** A restore can rebuild indexes, so only a copy that follows this server needs its collation versions. */
export async function readWithCollations(
  query: Query,
  parameters: Readonly<Record<string, unknown>>,
): Promise<{ readonly requirements: Requirements; readonly collations: Collations }> {
  const unknown: string[] = [];
  const noted =
    (what: string) =>
    (error: unknown): never[] => {
      unknown.push(`${what} (${messageOf(error)})`);
      return [];
    };
  const server = await readServer((sql) =>
    query(sql).catch(noted(sql === DATABASES ? 'the databases' : 'the settings')),
  );
  const ofServer = await readCollations((sql) => query(sql).catch(noted('the collations')), server);
  const waiting = openDatabases(server).values();
  const uses: Use[] = [];
  const visit = async (): Promise<void> => {
    for (const database of waiting)
      uses.push(...(await readUses(query, database).catch(noted(`the database ${database}`))));
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, visit));
  return {
    requirements: { ...requirementsOf(server, uses, parameters), unknown },
    collations: collationsIn(ofServer, uses),
  };
}

export function requirementsOf(
  { settings, databases }: ServerCatalog,
  uses: readonly Use[],
  parameters: Readonly<Record<string, unknown>>,
): Omit<Requirements, 'unknown'> {
  const listed = (pattern: RegExp, separator = ','): string[] =>
    [...settings, ...Object.entries(parameters)]
      .filter(([name]) => pattern.test(String(name)))
      .flatMap(([, value]) => String(value ?? '').split(separator))
      .map((one) => one.trim().replace(/^"(.*)"$/, '$1'));
  const named = (kind: string, extension: string | null = null): string[] =>
    uses.flatMap((one) =>
      one.kind === kind && (one.detail ?? null) === extension ? one.name : [],
    );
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
      databases: distinct(uses.flatMap((one) => (one.name === name ? one.database : []))),
      libraries: distinct(named('library', name)),
    })),
    libraries: distinct([...libraries, ...plugins, ...named('library')], 'pgoutput'),
    folders: distinct(
      listed(/^(dynamic_library|extension_control)_path$/i, ':'),
      '$libdir',
      '$system',
    ),
    locales: distinct(locales, 'C', 'POSIX'),
    icu: named('i').length > 0 || databases.some((one) => one.datlocprovider === 'i'),
  };
}

function distinct(values: readonly string[], ...builtIn: readonly string[]): string[] {
  return [...new Set(values)].filter((one) => one !== '' && !builtIn.includes(one)).sort();
}
