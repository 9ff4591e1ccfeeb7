/** Reads from the running server what a new major version has to match or provide. */

import { within } from '../base/clock.ts';
import { SITE_SLOT } from '../core/model/names.ts';
import type { Parts } from '../postgres/parts.ts';
import { type Requirements, readRequirements } from '../postgres/requirements/read.ts';
import { collationsQuery, type UsedCollation } from '../postgres/sql/collations.ts';
import { HAS_MARKS } from '../postgres/sql/index-marks.ts';
import type { Replication } from '../protocol/upgrade.ts';
import { select } from '../replacement/inspect.ts';

const REPLICATION_MS = 5000;

interface Setting {
  readonly name: string;
  readonly value: string;
  /** A file, or the role or database that has it. */
  readonly source: string;
}

export interface ClusterInventory {
  readonly version: number;
  readonly isPrimary: boolean;
  readonly port: number;
  /** The user that ran initdb, which pg_upgrade has to be. */
  readonly owner: string;
  readonly encoding: string;
  /** The row of template0, whose locale columns differ between versions. */
  readonly template: Readonly<Record<string, unknown>>;
  readonly bytes: number;
  readonly databases: readonly string[];
  readonly settings: readonly Setting[];
  /** What the new server needs in order to restore the schema. */
  readonly restoreSettings: Readonly<Record<string, string>>;
  readonly tablespaces: readonly string[];
  readonly logicalSlots: readonly string[];
  /** Of the logical slots. */
  readonly outputPlugins: readonly string[];
  /** The server has the setting `output_plugin_libraries`. */
  readonly limitsPlugins: boolean;
  readonly idlePhysicalSlots: readonly string[];
  readonly subscriptions: readonly string[];
  readonly readers: readonly string[];
  readonly usesRadius: boolean;
  readonly archives: boolean;
  readonly archiverFails: boolean;
}

/** A plan has a note of its own for the other site. A walsender in `startup` may only be answering a daemon. */
const REPLICATION = `ARRAY(SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary ORDER BY 1) AS "logicalSlots",
  ARRAY(SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT active AND slot_name <> '${SITE_SLOT}' ORDER BY 1) AS "idlePhysicalSlots",
  ARRAY(SELECT subname FROM pg_subscription ORDER BY 1) AS subscriptions,
  ARRAY(SELECT application_name FROM pg_stat_replication r WHERE state <> 'startup' AND NOT EXISTS (SELECT FROM pg_replication_slots
    WHERE active_pid = r.pid AND (slot_type = 'logical' AND NOT temporary OR slot_name = '${SITE_SLOT}'))) AS readers`;

const CLUSTER = `SELECT current_setting('server_version_num')::int / 10000 AS version,
  NOT pg_is_in_recovery() AS "isPrimary",
  current_setting('port')::int AS port,
  (SELECT rolname FROM pg_roles WHERE oid = 10) AS owner,
  pg_encoding_to_char(t.encoding) AS encoding,
  to_json(t) AS template,
  (SELECT sum(pg_database_size(oid)) FROM pg_database) AS bytes,
  ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1) AS databases,
  ARRAY(SELECT json_build_object('name', name, 'value', setting, 'source', sourcefile)
      FROM pg_file_settings WHERE name IS NOT NULL
    UNION ALL SELECT json_build_object('name', split_part(c, '=', 1), 'value', substr(c, strpos(c, '=') + 1),
        'source', concat_ws(' in ', 'role ' || r.rolname, 'database ' || d.datname))
      FROM pg_db_role_setting s CROSS JOIN unnest(s.setconfig) c
      LEFT JOIN pg_roles r ON r.oid = s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase) AS settings,
  (SELECT json_object_agg(name, current_setting(name)) FROM pg_settings
    WHERE name IN ('shared_preload_libraries', 'dynamic_library_path', 'max_locks_per_transaction',
        'max_connections', 'wal_level', 'max_replication_slots')
      OR name LIKE '%.%' AND source = 'configuration file') AS "restoreSettings",
  ARRAY(SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE oid >= 16384) AS tablespaces,
  ${REPLICATION},
  ARRAY(SELECT DISTINCT plugin FROM pg_replication_slots WHERE plugin IS NOT NULL) AS "outputPlugins",
  current_setting('output_plugin_libraries', true) IS NOT NULL AS "limitsPlugins",
  EXISTS (SELECT FROM pg_hba_file_rules WHERE auth_method = 'radius') AS "usesRadius",
  current_setting('archive_mode') <> 'off'
    AND concat(current_setting('archive_command'), current_setting('archive_library', true)) <> '' AS archives,
  (SELECT coalesce(last_failed_time > coalesce(last_archived_time, '-infinity'), false) FROM pg_stat_archiver) AS "archiverFails"
  FROM pg_database t WHERE t.datname = 'template0'`;

export interface DatabaseInventory {
  readonly name: string;
  /** The installed version of each extension. */
  readonly extensions: Readonly<Record<string, string>>;
  /** pg_upgrade links the tables, but writes the catalogs anew. */
  readonly catalogBytes: number;
  readonly tables: number;
  /** An index is marked as outdated. pg_upgrade would lose its mark, and leave out an invalid index. */
  readonly awaitsRebuild: boolean;
  /** PostgreSQL's own options of columns, such as `pg_attver`. */
  readonly columnOptions: readonly string[];
}

const DATABASE = `SELECT current_database() AS name,
  (SELECT coalesce(json_object_agg(extname, extversion), '{}') FROM pg_extension) AS extensions,
  (SELECT count(*) FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p', 'm')) AS tables,
  ${HAS_MARKS} AS "awaitsRebuild",
  ARRAY(SELECT DISTINCT option_name FROM pg_attribute, pg_options_to_table(attoptions)
    WHERE attrelid >= 16384 AND NOT attisdropped AND starts_with(option_name, 'pg_')) AS "columnOptions",
  (SELECT sum(pg_total_relation_size(oid)) FROM pg_class
    WHERE relnamespace = 11 AND relkind = 'r' AND relname <> 'pg_largeobject') AS "catalogBytes"`;

export function readCluster(parts: Parts): Promise<ClusterInventory> {
  return select(parts, CLUSTER);
}

/** Undefined: the server does not answer, which must not hold up a rollback. */
export function readReplication(parts: Parts): Promise<Replication | undefined> {
  const answer = select<Replication>(parts, `SELECT ${REPLICATION}`);
  return within(parts.clock, REPLICATION_MS, 'PostgreSQL', answer).catch(() => undefined);
}

export async function readDatabases(
  parts: Parts,
  { databases }: ClusterInventory,
): Promise<DatabaseInventory[]> {
  const found: DatabaseInventory[] = [];
  for (const name of databases) found.push(await select(parts, DATABASE, name));
  return found;
}

/**
 * @param withPlugins those of the logical slots too
 * @throws Error a database cannot be read
 */
export async function readNeededModules(parts: Parts, withPlugins: boolean): Promise<Requirements> {
  const requirements = await readRequirements(async (sql, database) => {
    const all = `SELECT coalesce(json_agg(r), '[]') AS rows FROM (${sql}) r`;
    const { rows } = await select<{ rows: object[] }>(parts, all, database);
    return rows
      .map((row) => Object.values(row))
      .filter(([name]) => withPlugins || name !== 'plugin');
  });
  const [unknown] = requirements.unknown;
  if (unknown !== undefined) throw new Error(`cannot read ${unknown}`);
  return requirements;
}

export async function readCollations(
  parts: Parts,
  { version }: ClusterInventory,
  database: string,
  which: 'all' | 'mismatched',
): Promise<UsedCollation[]> {
  const sql = collationsQuery(version, which);
  return (await select<{ collations: UsedCollation[] }>(parts, sql, database)).collations;
}
