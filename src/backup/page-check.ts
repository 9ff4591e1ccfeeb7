/** Finds damaged pages in a restored copy. It changes the copy, which must be thrown away afterwards. */
import { messageOf } from '../base/errors.ts';
import { failureOf } from '../postgres/exec/run.ts';
import { type Row, type Session, sqlState } from '../postgres/sql/session.ts';
import { parseControlData } from '../postgres/wal/controlfile.ts';
import { describePlace } from '../protocol/damage.ts';
import { UNUSUAL_BUILD } from '../scan/copy.ts';
import { type Restored, scanRestored } from '../scan/restored.ts';
import type { Connect } from './isolated-server.ts';
import { QUERY_MS, type RecoveryPlan } from './recover.ts';
import { runChild, type Task } from './task.ts';

/** One relation may have terabytes. */
const RELATION_MS = 24 * 3_600_000;
/** Enough to show the extent. */
const KEPT = 20;
const SCHEMA = 'tenure_verification';

/** By file, relative to the data directory: what is wrong with it. */
export type Damage = Map<string, string>;

/** ALTER DATABASE and ALTER ROLE may have set these. */
const RESET_SETTINGS = `SELECT set_config(name, boot_val, false) FROM pg_settings WHERE name IN
  ('zero_damaged_pages', 'ignore_checksum_failure', 'default_transaction_isolation', 'transaction_timeout')`;

/** Access methods of extensions are left out, because they may need a preloaded library. */
const relations = (withShared: boolean): string => `
  SELECT c.oid, c.oid::regclass AS name, pg_relation_filepath(c.oid) AS file,
    CASE WHEN amname = 'heap' AND relkind <> 'S' THEN 'heap'
      WHEN amname = 'btree' AND indisvalid AND indisready AND indislive THEN 'btree' END AS method,
    indexprs IS NULL AND indpred IS NULL AS plain
  FROM pg_class c LEFT JOIN pg_am a ON a.oid = relam LEFT JOIN pg_index ON indexrelid = c.oid
  WHERE relkind IN ('r', 'm', 't', 'i', 'S') AND relpersistence <> 't' AND relam < 16384
    AND (${withShared} OR NOT relisshared)
  ORDER BY relkind = 'i', c.oid`;

/**
 * Runs amcheck's functions, which pg_amcheck also calls. That program does not name the files, skips
 * databases that allow no connections, and is not part of PostgreSQL 13.
 */
export async function checkRelations(task: Task, connect: Connect, first: string): Promise<Damage> {
  const damage: Damage = new Map();
  const databases = await connect(first, (session) =>
    // A limit of -2 marks a database whose DROP was interrupted.
    session.query(
      'UPDATE pg_database SET datallowconn = true WHERE datconnlimit <> -2 RETURNING datname',
      QUERY_MS,
    ),
  );
  for (const { datname } of databases) {
    const name = String(datname);
    await connect(name, (session) =>
      checkDatabase(task, session, { name, withShared: name === first }, damage),
    ).catch((error: unknown) => {
      if (!isDamage(error)) throw new Error(`cannot check database ${name}: ${messageOf(error)}`);
      damage.set(`database ${name}`, messageOf(error));
    });
  }
  return damage;
}

async function checkDatabase(
  { progress }: Task,
  session: Session,
  database: { readonly name: string; readonly withShared: boolean },
  damage: Damage,
): Promise<void> {
  const server = await prepare(session);
  const all = await session.query(relations(database.withShared), QUERY_MS);
  for (const [index, relation] of all.entries()) {
    if (damage.size >= KEPT) return;
    progress(`checking the pages of ${database.name}`, Math.floor((100 * index) / all.length));
    const fault = await session.query(checkOf(relation, server), RELATION_MS).then(
      ([row]) => row?.fault,
      (error: unknown) => {
        if (isDamage(error)) return messageOf(error);
        throw new Error(`${relation.name} (${relation.file}): ${messageOf(error)}`);
      },
    );
    if (fault) damage.set(String(relation.file), `${relation.name} in ${database.name}: ${fault}`);
  }
}

interface Server {
  readonly hasChecksums: boolean;
  readonly hasHeapCheck: boolean;
}

async function prepare(session: Session): Promise<Server> {
  // Recovery has restored their locks, which the checks would wait for.
  const prepared = await session.query(
    "SELECT format('ROLLBACK PREPARED %L', gid) AS sql FROM pg_prepared_xacts WHERE database = current_database()",
    QUERY_MS,
  );
  for (const sql of [
    ...prepared.map(({ sql }) => String(sql)),
    RESET_SETTINGS,
    // The statements below must not run the application's code.
    "UPDATE pg_event_trigger SET evtenabled = 'D'",
    // An installed version may be too old.
    'DROP EXTENSION IF EXISTS amcheck, pg_prewarm CASCADE',
    `CREATE SCHEMA IF NOT EXISTS ${SCHEMA}`,
  ])
    await session.query(sql, QUERY_MS);
  for (const extension of ['amcheck', 'pg_prewarm'])
    await session
      .query(`CREATE EXTENSION ${extension} SCHEMA ${SCHEMA}`, QUERY_MS)
      .catch((error: unknown) => {
        if (!/is not available|control file/.test(messageOf(error))) throw error;
        throw new Error(`${extension} is not installed; install PostgreSQL's contrib package`);
      });
  const [row] = await session.query(
    `SELECT current_setting('data_checksums') AS checksums, to_regproc('${SCHEMA}.verify_heapam') AS heap`,
    QUERY_MS,
  );
  return { hasChecksums: row?.checksums === 'on', hasHeapCheck: Boolean(row?.heap) };
}

/** The query fails, or returns a `fault`, if the relation is damaged. */
function checkOf({ oid, method, plain }: Row, { hasChecksums, hasHeapCheck }: Server): string {
  const relation = `${Number(oid)}::oid::regclass`;
  if (method === 'heap' && hasHeapCheck)
    return `SELECT format('block %s: %s', blkno, msg) AS fault
      FROM ${SCHEMA}.verify_heapam(${relation}, on_error_stop => true, check_toast => true)`;
  // Without checksums, only the comparison with an index reveals a changed value. It reads the table
  // again, and for an expression it would run the application's functions.
  if (method === 'btree')
    return `SELECT ${SCHEMA}.bt_index_check(${relation}, ${!hasChecksums && plain === 't'})`;
  // Reading a page into a buffer checks its header.
  return `SELECT ${SCHEMA}.pg_prewarm(${relation}, 'buffer')`;
}

function isDamage(error: unknown): boolean {
  const state = sqlState(error) ?? '';
  if (state === '22023') return messageOf(error).startsWith('fork "main" does not exist');
  if (state === '58P01') return messageOf(error).startsWith('could not open file');
  return state.startsWith('XX');
}

/** Finds what passes amcheck and the checksums: files that have lost their end, and pages that are all zeros. */
export async function checkLengths(
  task: Task,
  connect: Connect,
  {
    dataDir,
    first,
    ...history
  }: Pick<Restored, 'timeline' | 'members'> & { readonly dataDir: string; readonly first: string },
): Promise<Damage> {
  task.progress('looking for lost pages');
  const query = (sql: string, database = first): Promise<Row[]> =>
    connect(database, async (session) => {
      await session.query('SET search_path = pg_catalog', QUERY_MS);
      return await session.query(sql, QUERY_MS);
    });
  const restored = { clock: task.clock, server: { dataDir, query }, ...history };
  const { outcome, why, damaged } = await scanRestored(restored, task.signal);
  if (why === UNUSUAL_BUILD) task.warn?.(`the backup was not checked for lost pages: ${why}`);
  else if (outcome === 'failed') throw new Error(`cannot check for lost pages: ${why}`);
  const faults = damaged.slice(0, KEPT).map((place) => {
    const text = describePlace(place);
    return [place.file, place.relation === null ? text : `${place.relation}: ${text}`] as const;
  });
  return new Map(faults);
}

/** Checks every page of a cleanly stopped copy, if it has data checksums. */
export async function checkChecksums(
  task: Task,
  { program }: RecoveryPlan,
  dataDir: string,
): Promise<Damage> {
  const damage: Damage = new Map();
  const control = await runChild(task, { file: program('pg_controldata'), args: [dataDir] });
  if (!parseControlData(control.stdout).dataChecksums) return damage;
  task.progress('checking the data checksums');
  const result = await runChild(task, {
    file: program('pg_checksums'),
    args: ['--check', `--pgdata=${dataDir}`],
    onLine: (line) => {
      const [, file, block] = /failed in file "(.+)", block (\d+)/.exec(line) ?? [];
      const name = file?.slice(dataDir.length + 1);
      if (name && !damage.has(name) && damage.size < KEPT)
        damage.set(name, `invalid checksum in block ${block}`);
    },
  });
  if (result.exitCode !== 0 && damage.size === 0) throw new Error(failureOf(result));
  return damage;
}
