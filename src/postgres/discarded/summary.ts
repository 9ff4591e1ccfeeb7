/**
 * Sums up kept WAL by table. The names come from the member's own server once it has rejoined, because the files of
 * the tables that existed at the fork have the same numbers on both timelines.
 */
import type { DiscardedChanges, TableChanges } from '../../base/discarded-commits.ts';
import { rangeOf } from '../archive/wal-files.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { ownSession } from '../sql/local-session.ts';
import type { Row } from '../sql/session.ts';
import { onOneTimeline } from '../wal/records.ts';
import { type CountedChanges, countChanges, type FileChanges } from './count-changes.ts';
import { type DiscardedRecord, folderOf } from './record.ts';

const QUERY_MS = 30_000;
const SETTINGS = `-c statement_timeout=${QUERY_MS} -c search_path=pg_catalog`;
/** Every report of the member carries them. */
const MOST_TABLES = 20;
/** Lower numbers belong to the catalogs, which ANALYZE and DDL change. */
const FIRST_NORMAL_OID = 16384;

/** Reads all the kept WAL, several times. */
export async function countKeptWal(
  { places, tools, clock, ...parts }: Parts,
  { id, wal }: DiscardedRecord,
  signal: AbortSignal,
): Promise<CountedChanges> {
  const { segments: names, segmentSize: size } = wal;
  const [, first] = rangeOf(names[0] ?? '', size);
  const search = {
    waldump: tools.find('pg_waldump', wal.version),
    from: first,
    to: wal.endLsn,
    stallMs: timeoutsOf(parts).stallMs,
    clock,
    signal,
  };
  return await onOneTimeline(
    { folder: folderOf(places.stateDir, id), names, first, size },
    (links) => countChanges({ ...search, ...links }, wal.forkLsn),
  );
}

/** Null: the server has not replayed up to the fork yet, and may lack some of the tables. @throws Error it does not answer */
export async function summarize(
  parts: Parts,
  { wal }: DiscardedRecord,
  { files, complete }: CountedChanges,
): Promise<DiscardedChanges | null> {
  const query = async (sql: string, database?: string): Promise<Row[]> => {
    using session = ownSession(parts, SETTINGS, database);
    return await session.query(sql, QUERY_MS);
  };
  const [server] = await query(`SELECT system_identifier::text AS system,
    (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() - '0/0' END)::text AS replayed FROM pg_control_system()`);
  // After a major upgrade, the same numbers may mean other tables.
  const isSameSystem = server?.system === wal.systemIdentifier;
  if (isSameSystem && server.replayed && Number(server.replayed) < wal.forkLsn) return null;
  const databases = isSameSystem
    ? await query(
        'SELECT oid::text, datname, (datallowconn AND datconnlimit <> -2)::text AS is_open FROM pg_database',
      )
    : [];
  const tables: TableChanges[] = [];
  const ofUsers = files.filter(({ filenode }) => filenode >= FIRST_NORMAL_OID);
  for (const [oid, own] of Map.groupBy(ofUsers, ({ database }) => database)) {
    const { datname = null, is_open } = databases.find((one) => one.oid === String(oid)) ?? {};
    const relations = datname && is_open === 'true' ? await query(relationsSql(own), datname) : [];
    tables.push(...named(datname, own, relations));
  }
  tables.sort((a, b) => Number(b.replaced) - Number(a.replaced) || rowsOf(b) - rowsOf(a));
  return {
    tables: tables.slice(0, MOST_TABLES),
    otherTables: Math.max(0, tables.length - MOST_TABLES),
    complete,
  };
}

const rowsOf = ({ inserts, updates, deletes }: TableChanges): number => inserts + updates + deletes;

function relationsSql(files: readonly FileChanges[]): string {
  const old = files.filter(({ isNew }) => !isNew);
  const column = (key: 'tablespace' | 'filenode'): string =>
    `'{${old.map((one) => one[key]).join()}}'::oid[]`;
  return `SELECT tablespace::text, filenode::text, c.oid::regclass::text AS name,
      (relkind IN ('r', 'm') AND c.oid >= ${FIRST_NORMAL_OID})::text AS is_table
    FROM unnest(${column('tablespace')}, ${column('filenode')}) files (tablespace, filenode)
    JOIN pg_class c ON c.oid = pg_filenode_relation(tablespace, filenode)`;
}

/** Leaves out TOAST tables, indexes and sequences. A removed file without rows and without a name may be any of these. */
function named(
  database: string | null,
  files: readonly FileChanges[],
  relations: readonly Row[],
): TableChanges[] {
  const byFile = new Map(relations.map((one) => [`${one.tablespace}/${one.filenode}`, one]));
  return files.flatMap(({ tablespace, filenode, inserts, updates, deletes, ...file }) => {
    const relation = byFile.get(`${tablespace}/${filenode}`);
    const changes: TableChanges = {
      database,
      table: relation?.name ?? null,
      file: `${tablespace}/${file.database}/${filenode}`,
      inserts,
      updates,
      deletes,
      replaced: file.isRemoved && !file.isNew,
    };
    const hasRows = rowsOf(changes) > 0;
    const isShown = relation
      ? relation.is_table === 'true' && (hasRows || file.isRemoved)
      : hasRows;
    return isShown ? [changes] : [];
  });
}
