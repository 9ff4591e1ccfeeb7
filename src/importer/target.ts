/**
 * The target database. While an import is unfinished the database carries a marker, which survives
 * a crash of tenurectl and a failover. Only a database with that marker is ever dropped or emptied.
 */

import { hash } from 'node:crypto';
import { escapeIdentifier, escapeLiteral } from 'pg';
import { pollUntil } from '../base/wait.ts';
import { hostPort } from '../core/model/address.ts';
import type { Credentials } from '../postgres/options.ts';
import { LOOKUP_SCHEMAS } from '../postgres/sql/pooler-lookup.ts';
import type { Connection } from './connection.ts';
import { contentKey, contentsOf, ForeignContents } from './contents.ts';
import { emptyTables, lockAgainstWrites, requireFillable } from './filling.ts';
import type { Job } from './job.ts';
import { firingTriggers, setTriggers, type Trigger } from './triggers.ts';
import { guardFilled, removeGuard } from './write-guard.ts';

/** The session of an import that has just exited keeps its lock until its server process has ended. */
const LOCK_WAIT = { limitMs: 2000 };

interface Marker {
  /** The import created the database. */
  readonly created: boolean;
  readonly connectionLimit: number;
  /** The `contentKey` of everything that the import creates. */
  readonly contents: readonly string[];
  /** Name of the source database, if the import may have closed it. */
  readonly replicates?: string | undefined;
  /** With --data-only: the OIDs of the tables that the import fills. Nothing is dropped. */
  readonly fills?: readonly string[];
  /** With --data-only: the import also creates every large object. */
  readonly largeObjects?: boolean;
  /** With --data-only: disabled until the import ends. */
  readonly triggers?: readonly Trigger[];
}

const MARKER = 'tenure.unfinished_import';
/** The daemon and pg_rewind connect to this database, so it must stay open. */
export const MAINTENANCE_DATABASE = 'postgres';

const CATALOGS = [
  'event_trigger',
  'publication',
  'foreign_server',
  'foreign_data_wrapper',
  'cast',
  'language',
];

/** Top-level objects that belong neither to PostgreSQL nor to an extension. */
const USER_OBJECTS = `
  SELECT i.type, i.identity FROM (
    ${CATALOGS.map((name) => `SELECT tableoid, oid FROM pg_${name} UNION ALL`).join('\n')}
    SELECT tableoid, oid FROM pg_namespace WHERE nspname !~ '^(pg_|public$)' AND oid NOT IN ${LOOKUP_SCHEMAS} UNION ALL
    SELECT classid, objid FROM pg_depend
     WHERE refclassid = 'pg_namespace'::regclass AND refobjid = to_regnamespace('public')
       AND deptype = 'n' AND classid <> 'pg_extension'::regclass
  ) o (class, id), pg_identify_object(class, id, 0) i
  WHERE id >= 16384
    AND NOT EXISTS (SELECT FROM pg_depend
      WHERE classid = class AND objid = id AND objsubid = 0 AND deptype IN ('e', 'i'))
  ORDER BY i.type <> 'event trigger', i.type <> 'table', i.identity`;

const DROP_KEYWORDS: Readonly<Record<string, string>> = {
  'foreign-data wrapper': 'foreign data wrapper',
  'statistics object': 'statistics',
};

export class Target {
  /** Connected to the maintenance database of the leader. */
  readonly admin: Connection;
  readonly database: string;
  /** Names the sessions, slot, publication and subscription. Every run for this database gets the same. */
  readonly importName: string;
  /** `finishing`: the marker may or may not have been removed. */
  state: 'untouched' | 'unfinished' | 'finishing' | 'finished' = 'untouched';
  /** What the cleanup achieves. */
  undone = 'The import was undone and can be run again';
  readonly #job: Job;
  readonly #quoted: string;
  readonly #connections: Connection[] = [];
  #suspended: readonly Trigger[] = [];
  #isGuarded = false;

  private constructor(job: Job, admin: Connection, database: string, systemId: string) {
    this.#job = job;
    this.admin = admin;
    this.database = database;
    this.#quoted = escapeIdentifier(database);
    this.importName = `tenure_import_${hash('sha256', `${systemId}/${database}`).slice(0, 12)}`;
  }

  /** Connects to the leader and excludes other imports into the same database. */
  static async lock(job: Job, user: Credentials, database: string): Promise<Target> {
    const { host, port } = await job.operator.leader();
    const admin = await job.connect({
      side: 'target',
      host,
      port,
      user,
      database: MAINTENANCE_DATABASE,
    });
    if (await admin.exists('SELECT WHERE pg_is_in_recovery()'))
      throw new Error(`the leader at ${hostPort(host, port)} is in recovery and accepts no writes`);
    const systemId = await admin.value('SELECT system_identifier FROM pg_control_system()');
    const target = new Target(job, admin, database, systemId);
    const lock = 'SELECT WHERE pg_try_advisory_lock(hashtextextended($1, 0))';
    if (!(await pollUntil(job.clock, LOCK_WAIT, () => admin.exists(lock, [target.importName]))))
      throw new Error(`another import into database ${target.#quoted} is running`);
    return target;
  }

  async connect(): Promise<Connection> {
    const { database, importName: applicationName } = this;
    const copy = await this.#job.connect({ ...this.admin.endpoint, database, applicationName });
    this.#connections.push(copy);
    return copy;
  }

  exists(): Promise<boolean> {
    return this.admin.exists('SELECT FROM pg_database WHERE datname = $1', [this.database]);
  }

  async written(): Promise<string> {
    const size = 'SELECT pg_size_pretty(pg_database_size($1::name))';
    return `${await this.admin.value(size, [this.database])} written`;
  }

  async marker(): Promise<Marker | null> {
    const json = await databaseSetting(this.admin, this.database, MARKER);
    return json === null ? null : (JSON.parse(json) as Marker);
  }

  /** The database must be missing or empty, or with `dataOnly` exist. */
  async requireUsable(dataOnly: boolean): Promise<void> {
    if (!(await this.exists())) {
      if (!dataOnly) return;
      throw new Error(
        `--data-only needs the database ${this.#quoted} with its tables; create it and run the application's migrations, or choose another with --dbname`,
      );
    }
    if ((await this.marker()) !== null)
      throw new Error(
        `database ${this.#quoted} holds an unfinished import; run the same command with --cleanup first`,
      );
    if (dataOnly) return;
    const connection = await this.connect();
    const [object] = await connection.column(
      `SELECT type || ' ' || identity FROM (${USER_OBJECTS}) o
       UNION ALL SELECT 'large object ' || oid FROM pg_largeobject_metadata LIMIT 1`,
    );
    connection.close();
    if (object !== undefined)
      throw new Error(
        `the target database ${this.#quoted} is not empty: it contains ${object}; choose another with --dbname, or fill its tables with --data-only`,
      );
  }

  async create(name: string, options: string, more = ''): Promise<void> {
    const rejection = await this.admin.rejection(
      `CREATE DATABASE ${escapeIdentifier(name)} TEMPLATE template0 ${options} ${more}`,
    );
    if (rejection !== null)
      throw new Error(
        `${rejection}; to use other settings than ${options}, create the empty database ${this.#quoted} yourself`,
      );
  }

  /** The temporary database of a dry run. The lock on the target covers it. */
  get rehearsalName(): string {
    return `${this.importName}_dry_run`;
  }

  async dropRehearsal(): Promise<void> {
    const exists = 'SELECT FROM pg_database WHERE datname = $1';
    if (await this.admin.exists(exists, [this.rehearsalName]))
      await this.admin.query(`DROP DATABASE ${this.rehearsalName} WITH (FORCE)`);
  }

  /** Creates the database if needed, marks it, and closes it to all but superusers. */
  async begin(
    createOptions: string,
    contents: readonly string[],
    replicates?: string,
  ): Promise<void> {
    const created = !(await this.exists());
    if (created) await this.create(this.database, createOptions);
    await this.#mark({ created, replicates, contents: contents.map(contentKey) });
  }

  /**
   * `begin` for --data-only. The marker lets a cleanup empty the tables, so without `truncate` it is written only while
   * they are locked and empty. The guard keeps other sessions from writing to them from then on.
   * @param tables qualified and quoted
   */
  async beginFilling(
    tables: readonly string[],
    truncate: boolean,
    replicates?: string,
    largeObjects = false,
  ): Promise<void> {
    const connection = await this.connect();
    const fills = await connection.column('SELECT unnest($1::regclass[])::oid', [tables]);
    const triggers = await firingTriggers(connection, fills);
    await connection.query('BEGIN ISOLATION LEVEL READ COMMITTED');
    await lockAgainstWrites(connection, tables);
    if (!truncate) await requireFillable(this.#job, connection, tables, false);
    await this.#mark({ created: false, replicates, contents: [], fills, largeObjects, triggers });
    await this.suspendTriggers(connection, triggers);
    await guardFilled(connection, this.importName, fills);
    this.#isGuarded = true;
    await connection.query('COMMIT');
    this.undone = 'The tables that the import fills were emptied, and it can be run again';
    if (truncate) await emptyTables(connection, fills);
    connection.close();
  }

  /** Until `resumeTriggers` or `finish`. */
  async suspendTriggers(copy: Connection, triggers: readonly Trigger[]): Promise<void> {
    this.#suspended = triggers;
    await setTriggers(copy, triggers, 'disabled');
  }

  /** Removes the guard first, because that could fire an event trigger. */
  async resumeTriggers(copy: Connection): Promise<void> {
    await removeGuard(copy, this.importName);
    this.#isGuarded = false;
    await setTriggers(copy, this.#suspended, 'enabled');
    this.#suspended = [];
  }

  async #mark(fields: Omit<Marker, 'connectionLimit'>): Promise<void> {
    const limit = 'SELECT datconnlimit FROM pg_database WHERE datname = $1';
    const connectionLimit = Number(await this.admin.value(limit, [this.database]));
    const marker: Marker = { ...fields, connectionLimit };
    this.state = 'unfinished';
    await this.#alter(`SET ${MARKER} = ${escapeLiteral(JSON.stringify(marker))}`, 0);
  }

  /** Removes the marker and admits clients. From here on the data are the user's. */
  async finish(connectionLimit = -1): Promise<void> {
    if (this.#suspended.length > 0 || this.#isGuarded) {
      // An open snapshot would block ALTER TABLE.
      for (const connection of this.#connections.splice(0)) connection.close();
      await this.resumeTriggers(await this.connect());
    }
    const marker = await this.marker();
    this.state = 'finishing';
    await this.#alter(
      `RESET ${MARKER}`,
      marker?.created === false ? marker.connectionLimit : connectionLimit,
    );
    this.state = 'finished';
  }

  /** Waits until a failover to any streaming replica would keep everything committed so far. */
  async replicated(): Promise<void> {
    const lsn = await flushedLsn(this.admin);
    const behind = `SELECT FROM pg_stat_replication
      WHERE state IN ('catchup', 'streaming') AND replay_lsn IS NOT NULL AND flush_lsn < $1
        AND pid NOT IN (SELECT pid FROM pg_stat_activity WHERE datid IS NOT NULL)`;
    await this.#job.until(async () => !(await this.admin.exists(behind, [lsn])));
  }

  async discard(marker: Marker): Promise<void> {
    const connection = await this.connect();
    if (marker.fills !== undefined) {
      await this.suspendTriggers(connection, marker.triggers ?? []);
      await emptyTables(connection, marker.fills);
      if (marker.largeObjects) await this.#unlinkLargeObjects(connection);
      await this.resumeTriggers(connection);
      return await this.#alter(`RESET ${MARKER}`, marker.connectionLimit);
    }
    const own = new Set(marker.contents);
    const foreign = (await contentsOf(connection)).filter((name) => !own.has(contentKey(name)));
    const alter = `ALTER DATABASE ${this.#quoted}`;
    if (foreign.length > 0)
      throw new ForeignContents(
        `Database ${this.#quoted} is kept, because the import did not create ${foreign.join(', ')}. ` +
          'Move or drop these and run the same command with --cleanup, or keep everything with: ' +
          `${alter} RESET ${MARKER}; ${alter} CONNECTION LIMIT ${marker.connectionLimit}`,
      );
    if (marker.created) {
      connection.close();
      await this.admin.query(`DROP DATABASE ${this.#quoted} WITH (FORCE)`);
      return;
    }
    for (const { type, identity } of await connection.query<Record<'type' | 'identity', string>>(
      USER_OBJECTS,
    ))
      await connection.query(`DROP ${DROP_KEYWORDS[type] ?? type} IF EXISTS ${identity} CASCADE`);
    await this.#unlinkLargeObjects(connection);
    await this.#alter(`RESET ${MARKER}`, marker.connectionLimit);
  }

  async #unlinkLargeObjects(connection: Connection): Promise<void> {
    // Each large object takes a lock until the end of the transaction.
    const unlink = 'SELECT lo_unlink(oid) FROM pg_largeobject_metadata LIMIT 500';
    await this.#job.until(async () => (await connection.query(unlink)).length === 0, 0);
  }

  async #alter(markerChange: string, connectionLimit: number): Promise<void> {
    const limit =
      this.database === MAINTENANCE_DATABASE ? [] : [`CONNECTION LIMIT ${Number(connectionLimit)}`];
    await alterDatabase(this.admin, this.database, [markerChange, ...limit]);
  }
}

/** Makes all changes in one transaction. */
export async function alterDatabase(
  connection: Connection,
  database: string,
  changes: readonly string[],
): Promise<void> {
  const alter = `ALTER DATABASE ${escapeIdentifier(database)}`;
  await connection.query(changes.map((change) => `${alter} ${change}`).join(';'));
}

export async function databaseSetting(
  connection: Connection,
  database: string,
  name: string,
): Promise<string | null> {
  const [value = null] = await connection.column(
    `SELECT option_value
       FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig)
      WHERE datname = $1 AND setrole = 0 AND option_name = $2`,
    [database, name],
  );
  return value;
}

/** A position after every commit so far. Flushes them, including those with synchronous_commit off. */
export function flushedLsn(connection: Connection): Promise<string> {
  return connection.value(
    "SET LOCAL synchronous_commit = local; SELECT pg_logical_emit_message(true, 'tenure_import', '')",
  );
}
