/**
 * Says which files a server uses. The queries lock only catalogs.
 */
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { entriesOf } from '../base/files.ts';
import type { Row } from '../postgres/sql/session.ts';
import { FORK_FILE, type PageFormat } from '../protocol/scan.ts';
import { PAGE_BYTES } from './reader/messages.ts';
import { neededSegments, TRANSACTION_IDS } from './transactions.ts';

export interface Server {
  readonly dataDir: string;
  /** Runs one statement with `search_path` set to pg_catalog. Without `database`, any database will do. */
  query(sql: string, database?: string): Promise<Row[]>;
}

export interface Database {
  readonly oid: number;
  readonly name: string;
  /** In its default tablespace. */
  readonly folder: string;
  readonly allowsConnections: boolean;
  /** The shared catalogs are scanned with this database. */
  readonly hasShared: boolean;
}

/** A fork of a relation, or another file without which the server cannot work. */
export interface UsedFile {
  readonly file: string;
  /** Null: the file has no pages. */
  readonly format: PageFormat | null;
  /** Null: the file need not exist. */
  readonly leastBytes: number | null;
  readonly relation: string | null;
  /** The main fork of the table into which an index or a visibility map points. */
  readonly table: string | null;
}

const TABLES_PER_QUERY = 5000;
const HEAP_AM = '2';
const BTREE_AM = '403';

/** A limit of -2 marks a database that is being dropped. */
const DATABASES = `SELECT oid, datname, datallowconn, datname = current_database() AS shared,
    CASE dattablespace WHEN 1663 THEN 'base' ELSE format('pg_tblspc/%s/PG_%s_%s', dattablespace,
      current_setting('server_version_num')::int / 10000, (pg_control_system()).catalog_version_no) END AS parent
  FROM pg_database WHERE datconnlimit <> -2 ORDER BY oid`;

export async function listDatabases(server: Server): Promise<Database[]> {
  return (await server.query(DATABASES)).map((row) => ({
    oid: Number(row.oid),
    name: String(row.datname),
    folder: `${row.parent}/${row.oid}`,
    allowsConnections: row.datallowconn === 't',
    hasShared: row.shared === 't',
  }));
}

/** Lists each table that `choice` selects, followed by its indexes. */
const relations = (choice: string): string => `
  WITH chosen AS (
    SELECT oid FROM pg_class WHERE relkind IN ('r', 'm', 't', 'S') AND relpersistence <> 't' AND ${choice}),
  parts AS (
    SELECT oid, oid AS owner, true AS usable FROM chosen
    UNION ALL SELECT indexrelid, indrelid, indisvalid AND indisready AND indislive
      FROM pg_index JOIN chosen ON indrelid = chosen.oid)
  SELECT oid, owner, usable, relkind, relam, relpersistence, pg_relation_filepath(oid) AS file
  FROM parts JOIN pg_class USING (oid) ORDER BY owner, oid <> owner`;

/** Yields the files of a database in portions, each with whole tables. Their names are left for {@link useOf}. */
export async function* filesOf(server: Server, database: Database): AsyncGenerator<UsedFile[]> {
  const shared = database.hasShared ? '' : 'NOT relisshared AND';
  for (let after = 0; ;) {
    const choice = `${shared} oid > ${after} ORDER BY oid LIMIT ${TABLES_PER_QUERY}`;
    const rows = await server.query(relations(choice), database.name);
    if (rows.length === 0) return;
    yield forksOf(rows);
    if (rows.length < TABLES_PER_QUERY) return;
    after = Number(rows.at(-1)?.owner);
  }
}

function forksOf(rows: readonly Row[]): UsedFile[] {
  let table: string | null = null;
  return rows.flatMap(({ file, relkind, relam, relpersistence, usable }): UsedFile[] => {
    const isHeap = relam === HEAP_AM && relkind !== 'S';
    if (relkind !== 'i') table = isHeap ? (file ?? null) : null;
    // The relation was dropped during the query.
    if (!file) return [];
    // An unlogged relation has no copy from which it could be repaired, and is rebuilt from this fork.
    if (relpersistence === 'u') return [usedFile(`${file}_init`, 'local', 0)];
    if (relkind === 'S') return [usedFile(file, 'local', PAGE_BYTES)];
    const freeSpace = usedFile(`${file}_fsm`, 'local', null);
    if (isHeap) {
      const map = { ...usedFile(`${file}_vm`, 'visibility-map', null), table };
      return [usedFile(file, 'heap', 0), map, freeSpace];
    }
    // VACUUM may skip an index that is not ready, so that one may point anywhere.
    if (relam === BTREE_AM && usable === 't')
      return [{ ...usedFile(file, 'btree', PAGE_BYTES), table }, freeSpace];
    const isBuiltIn = usable === 't' && Number(relam) < 16_384;
    return [usedFile(file, 'other', isBuiltIn ? PAGE_BYTES : 0), freeSpace];
  });
}

export function usedFile(
  file: string,
  format: PageFormat | null,
  leastBytes: number | null,
): UsedFile {
  return { file, format, leastBytes, relation: null, table: null };
}

/** The files without which nobody can connect to the database. */
export function essentialFiles({ folder, name }: Database): UsedFile[] {
  return ['PG_VERSION', 'pg_filenode.map'].map((file) => ({
    ...usedFile(`${folder}/${file}`, null, 1),
    relation: `database ${name}`,
  }));
}

/** For a database whose catalogs cannot be read. Nothing tells what its pages hold, or which files it lacks. */
export async function filesInFolder(server: Server, folder: string): Promise<UsedFile[]> {
  const names = new Set(await entriesOf(join(server.dataDir, folder)));
  return [...names]
    .filter((name) => FORK_FILE.test(`${folder}/${name}`))
    .filter((name) => !names.has(`${Number.parseInt(name, 10)}_init`))
    .map((name) => usedFile(`${folder}/${name}`, 'local', null));
}

export async function transactionFiles(server: Server): Promise<UsedFile[]> {
  const [ids = {}] = await server.query(TRANSACTION_IDS);
  return neededSegments(ids).map(({ file, bytes }) => usedFile(file, null, bytes));
}

/** What the catalogs say about a file at this moment. */
export type Use =
  /** `related` has the files of the whole table and its indexes, among them `used`. */
  | { readonly kind: 'used'; readonly used: UsedFile; readonly related: readonly UsedFile[] }
  | { readonly kind: 'unused' }
  | { readonly kind: 'unknown'; readonly why: string };

/** A file may be asked for under any name, so the name reaches no query and no path unless it is recognized. */
export async function useOf(server: Server, files: readonly string[]): Promise<Map<string, Use>> {
  const uses = new Map<string, Use>(files.map((file) => [file, { kind: 'unused' }]));
  const learn = async (wanted: readonly string[], list: () => Promise<UsedFile[]>) => {
    if (wanted.length === 0) return;
    try {
      const listed = await list();
      for (const used of listed.filter(({ file }) => wanted.includes(file)))
        uses.set(used.file, { kind: 'used', used, related: relatedTo(used, listed) });
    } catch (error) {
      for (const file of wanted) uses.set(file, { kind: 'unknown', why: messageOf(error) });
    }
  };
  let databases: readonly Database[] = [];
  await learn(files, async () => {
    databases = await listDatabases(server);
    const hasOthers = files.some((file) => !FORK_FILE.test(file));
    return hasOthers
      ? [...databases.flatMap(essentialFiles), ...(await transactionFiles(server))]
      : [];
  });
  for (const database of databases) {
    const own = [...new Set(files)].filter((file) => isIn(file, database));
    await learn(own, () =>
      database.allowsConnections
        ? namedFiles(server, database, own)
        : filesInFolder(server, database.folder),
    );
  }
  return uses;
}

function isIn(file: string, { oid, hasShared }: Database): boolean {
  const [, folder, , database] = FORK_FILE.exec(file) ?? [];
  return folder === 'global' ? hasShared : Number(database) === oid;
}

function relatedTo({ file, table }: UsedFile, all: readonly UsedFile[]): UsedFile[] {
  return all.filter((one) => one.file === file || one.table === file || one.file === table);
}

const GLOBAL_TABLESPACE = 1664;

async function namedFiles(
  server: Server,
  database: Database,
  files: readonly string[],
): Promise<UsedFile[]> {
  const oids = files.map((file) => {
    const [, folder, tablespace = 1663, , filenode] = FORK_FILE.exec(file) ?? [];
    const space = folder === 'global' ? GLOBAL_TABLESPACE : tablespace;
    return `pg_filenode_relation(${Number(space) >>> 0}, ${Number(filenode) >>> 0})::oid`;
  });
  const owners = `SELECT coalesce(indrelid, one) FROM unnest(ARRAY[${oids}]) one LEFT JOIN pg_index ON indexrelid = one`;
  const rows = await server.query(
    `SELECT listed.*, concat_ws(' of ', format('%I.%I', nspname, c.relname),
        (SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class
          WHERE nspname = 'pg_toast' AND reltoastrelid = owner LIMIT 1)) AS name
      FROM (${relations(`oid IN (${owners})`)}) listed
        JOIN pg_class c ON c.oid = listed.oid JOIN pg_namespace n ON n.oid = c.relnamespace
      ORDER BY owner, listed.oid <> owner`,
    database.name,
  );
  const names = new Map(rows.map(({ file, name }) => [file, name]));
  return forksOf(rows).map((used) => {
    const name = names.get(used.file.replace(/_(vm|fsm|init)$/, ''));
    // A name reaches logs and terminals.
    const relation = `${name} in database ${database.name}`.replaceAll(/\p{Cc}/gu, ' ');
    return { ...used, relation };
  });
}
