/** Ends a reversible import: --rollback moves the writes back to the source, and --finish gives that up. */
import { messageOf } from '../../base/errors.ts';
import { retried, terminateSessions } from '../cleanup.ts';
import { compareDatabases, largeObjectDigest } from '../compare.ts';
import type { Connection, Endpoint } from '../connection.ts';
import { contentKey } from '../contents.ts';
import { listSequences } from '../data-only.ts';
import type { Job } from '../job.ts';
import { listMaterializedViews, refreshMaterializedViews } from '../materialized-views.ts';
import { recopyDisabled } from '../outbound.ts';
import type { ImportRequest } from '../request.ts';
import { beginSnapshot, listTables, quotedColumn, type Table, TEXT_FORMATS } from '../tables.ts';
import { alterDatabase, Target } from '../target.ts';
import { unguardedTables } from '../write-guard.ts';
import { catchUp, type Phases, runPhases } from './cutover.ts';
import { findLeftovers } from './leftovers.ts';
import { subscriptionNames } from './own-subscriptions.ts';
import { Replication } from './replication.ts';
import {
  admitting,
  dropReverse,
  RECORD,
  Reverse,
  type ReverseRecord,
  readRecord,
  reverseName,
  storing,
  unsubscribeSource,
} from './reverse.ts';
import { allowConnections, closeDatabase, connectBeside, isClosed } from './source-access.ts';
import { copySequences, requireUnchanged, unreplicatedState } from './unreplicated.ts';

interface Sides {
  readonly source: Connection;
  /** Connected to the target database. */
  readonly copy: Connection;
  readonly target: Target;
  readonly record: ReverseRecord;
}

interface RollbackPlan {
  readonly phases: Phases;
  readonly tables: readonly Table[];
  readonly comparesFirst: boolean;
  /** The tables that the cluster lacks, and that are therefore not compared. */
  readonly sourceOnly: readonly string[];
}

const RESTRICTED = 'SELECT FROM pg_database WHERE datname = $1 AND datconnlimit = 0';
const TERMINATE_CLIENTS = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE datname = $1 AND backend_type = 'client backend' AND application_name <> $2`;

export async function rollBack(
  job: Job,
  request: ImportRequest,
  from: Endpoint,
  target: Target,
): Promise<void> {
  const name = await requireCutOver(target);
  const beside = await connectBeside(job, from);
  // A session of a killed run could otherwise still change the record.
  await terminateSessions(job, beside, name);
  const record = await readRecord(beside, from.database, name);
  if (record === null) throw new Error(notFollowing(from, target));
  const openSource = async (): Promise<void> => {
    const wasClosed = await beside.exists(RESTRICTED, [from.database]);
    await alterDatabase(beside, from.database, admitting(record));
    // Sessions that superusers have opened meanwhile would stay read-only.
    if (wasClosed) await beside.query(TERMINATE_CLIENTS, [from.database, name]);
    job.say('Rollback complete. Point the clients at the source now.');
    await dropReverse(job, target.admin, name);
  };
  const forget = (): Promise<void> => alterDatabase(beside, from.database, [`RESET ${RECORD}`]);
  if (record.rolledBack) {
    if (request.dryRun) return job.say('An interrupted rollback only needs to be completed');
    await openSource();
    await forget();
    return job.warn('the interrupted rollback is complete, but may not have compared the rows');
  }
  // A killed run leaves it closed, and the WAL sender may have to reconnect.
  if (!request.dryRun) await reopen(job, target);
  const source = await job.connect({ ...from, applicationName: name });
  const copy = await target.connect();
  const plan = await prepare(job, request, { source, copy, target, record });
  if (request.dryRun) return job.say('The checks passed; nothing was changed');

  try {
    await runPhases(job, 'Rolling back', plan.phases, request.cutoverTimeoutMs);
    if (plan.comparesFirst) {
      await beginSnapshot(source, plan.tables);
      await compareDatabases(job, source, copy, plan.tables).catch((error: unknown) => {
        const remedy = `A rollback copies a table whole after ALTER PUBLICATION ${name} DROP TABLE in the cluster`;
        throw job.signal.aborted ? error : new Error(`${messageOf(error)}. ${remedy}`);
      });
      await source.query('COMMIT');
    }
    const unsubscribe = async (): Promise<void> => {
      await source.query('BEGIN');
      await unsubscribeSource(source, name, record);
      await alterDatabase(source, from.database, [storing({ ...record, rolledBack: true })]);
    };
    await job.within(request.cutoverTimeoutMs, () => 'a lock holds up the source', unsubscribe);
  } catch (error) {
    job.close();
    const outcome = await retried(job.operator, async (again) => {
      await reopen(again, await Target.lock(again, target.admin.endpoint.user, target.database));
      return 'The clients can go on using the cluster';
    }).catch(() => `To reopen the cluster: ${allowConnections(target.database, true)}`);
    throw new Error(`${messageOf(error)}. ${outcome}`, { cause: error });
  }
  try {
    await source.query('COMMIT');
    await beginSnapshot(source, plan.tables);
    await openSource();
  } catch (error) {
    throw new Error(`${messageOf(error)}. Repeat the command to complete the rollback`);
  }
  try {
    if (!plan.comparesFirst) await compareDatabases(job, source, copy, plan.tables);
  } catch (error) {
    throw new Error(`${messageOf(error)}. The source is open; the cluster's database stays closed`);
  } finally {
    if (!job.signal.aborted) await forget();
  }
  const except =
    plan.sourceOnly.length > 0
      ? `, except that only the source has ${plan.sourceOnly.join(', ')}`
      : '';
  job.say(
    `All rows are identical${except}. Database "${target.database}" stays closed in the cluster.`,
  );
}

/** Does everything that needs no outage. The phases leave `copy` in a snapshot of the closed target. */
async function prepare(job: Job, { dryRun }: ImportRequest, sides: Sides): Promise<RollbackPlan> {
  const { source, copy, target, record } = sides;
  const { name } = record;
  // Read before the list of tables, so that a table created in between counts as a change.
  const state = await unreplicatedState(copy);
  const changed = [...state].flatMap(([kind, sum]) =>
    String(sum) === record.baseline[kind] ? [] : kind,
  );
  const tables = await listTables(copy, []);
  const sequences = await listSequences(copy, []);
  await requireRoom(sides, tables, sequences, changed.includes('large objects'));
  job.warnOf(
    'these have changed in the cluster since the cut-over, and a rollback copies no definitions',
    changed.filter((kind) => kind !== 'large objects'),
  );
  const published = await quotedColumn(
    copy,
    'SELECT prrelid::regclass FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = $1',
    [name],
  );
  const recopied = tables.filter((table) => !published.includes(table.name));
  job.warnOf(
    'these tables are not replicated, so the rollback replaces their rows in the source',
    recopied.map((table) => table.name),
  );
  const replication = new Replication(job, copy, source, name);
  const idle = 'SELECT FROM pg_replication_slots WHERE slot_name = $1 AND NOT active';
  if (!dryRun && (await copy.exists(idle, [name])))
    await new Reverse(job, source, target, name).reconnect(replication);
  await replication.watch();
  await catchUp(job, replication, target);
  // Only now can the operator drop a table in the source, because the subscription has no changes left for it.
  const sourceOnly = await requireSameParts(job, sides);
  await warnOfSubscriptions(job, source, record);
  const comparesFirst = changed.includes('columns') || (await job.operator.slot(name)).forked;
  if (comparesFirst)
    job.warn(
      'a failover or a changed column may have made the rows differ, so writes stop until all tables are compared',
    );
  if (!dryRun) {
    await job.operator.approved('rollback', 'close the database in the cluster');
    await refreshMaterializedViews(job, source, await listMaterializedViews(source, []));
    await catchUp(job, replication, target);
  }
  const phases: Phases = {
    'disconnecting the clients of the cluster': () => closeDatabase(job, copy, target.admin),
    'checking the schema and large objects': () => requireUnchanged(copy, state),
    'applying the last changes': () => replication.catchUp(),
    'copying unreplicated tables': async () => {
      await copy.query(`BEGIN; ${TEXT_FORMATS}`);
      await recopyDisabled(copy, source, recopied, null);
      await copy.query('COMMIT');
    },
    'copying sequences': () =>
      copySequences(
        copy,
        source,
        sequences.map((one) => ({ from: one, to: one })),
      ),
    // A new leader must not accept writes again.
    'waiting for the replicas': () => target.replicated(),
    'taking a snapshot': () => beginSnapshot(copy, tables),
  };
  return { phases, tables, comparesFirst, sourceOnly };
}

/** Refuses if a table would show the rows of other partitions than in the cluster. @returns the tables that only the source has */
async function requireSameParts(
  job: Job,
  { source, copy, record }: Sides,
): Promise<readonly string[]> {
  const { misplaced, sourceOnly } = await findLeftovers(source, copy, record.excluded);
  if (misplaced.length > 0)
    throw new Error(
      `a rollback would bring rows back or hide them: ${misplaced.join('; ')}. Drop, detach or attach these tables in the source as in the cluster, after SET default_transaction_read_only = off`,
    );
  job.warnOf('only the source has these tables, and a rollback keeps their rows', sourceOnly);
  return sourceOnly;
}

/** The cluster may have subscribed in their place, and the source then has those changes already. */
async function warnOfSubscriptions(
  job: Job,
  source: Connection,
  record: ReverseRecord,
): Promise<void> {
  job.warnOf(
    'these subscriptions of the source stay disabled; unless the cluster has received their changes through another slot, run ALTER SUBSCRIPTION ... ENABLE after the rollback',
    await subscriptionNames(source, record.subscriptions ?? [], 'disabled'),
  );
}

/** Refuses if the target has data for which the source has no place. */
async function requireRoom(
  { source, copy, record }: Sides,
  tables: readonly Table[],
  sequences: readonly string[],
  largeObjectsChanged: boolean,
): Promise<void> {
  const problems: string[] = [];
  for (const { name, columns } of [
    ...tables,
    ...sequences.map((name) => ({ name, columns: '' })),
  ]) {
    const rejection = await source.rejection(`SELECT ${columns} FROM ONLY ${name} LIMIT 0`);
    if (rejection !== null) problems.push(`${name} (${rejection})`);
  }
  for (const { name } of problems.length > 0 ? [] : tables)
    if (record.excluded.includes(contentKey(name)) && (await source.exists(`TABLE ONLY ${name}`)))
      throw new Error(
        `the import left out ${name}, so a rollback would delete its rows in the source; move them to another table there`,
      );
  if (
    largeObjectsChanged &&
    (await largeObjectDigest(copy)).sum !== (await largeObjectDigest(source)).sum
  )
    problems.push('large objects');
  if (problems.length > 0)
    throw new Error(
      `a rollback would lose what has changed in the cluster: ${problems.join(', ')}. Make the same changes in the source, after SET default_transaction_read_only = off`,
    );
}

/** @param from null: the source is gone, and only the cluster is cleaned up */
export async function finish(job: Job, from: Endpoint | null, target: Target): Promise<void> {
  const { admin, database } = target;
  const name = await requireCutOver(target);
  // The slot may be filling a disk, so a source that does not answer is no reason to keep it.
  const beside =
    from && (await connectBeside(job, from).catch((error) => job.warn(messageOf(error))));
  const record = from && beside ? await readRecord(beside, from.database, name) : null;
  const isOpen = await admin.exists('SELECT FROM pg_roles WHERE rolname = $1', [name]);
  if (record?.rolledBack)
    throw new Error('a rollback was interrupted; complete it with --rollback');
  if (from && beside && isOpen && record === null) throw new Error(notFollowing(from, target));
  if (!isOpen && record === null) return job.say(`Database "${database}" has no way back`);
  // An interrupted run may have closed the source already.
  if (from && beside && record !== null && !(await isClosed(beside, from.database)))
    await warnOfOwnRows(job, from, record);
  await job.operator.approved('finish', 'give up the way back');
  if (await isClosed(admin, database))
    job.warn(
      `an interrupted rollback has closed the database. Unless the source accepts writes, run ${allowConnections(database, true)}`,
    );
  else if (await target.exists())
    await (await target.connect()).query(`DROP PUBLICATION IF EXISTS ${name}`);
  await dropReverse(job, admin, name);
  job.say('The cluster no longer keeps WAL for the source');
  if (!from || !beside || record === null)
    return job.say("If the source returns, repeat the command with the source's URL");
  await beside.query(allowConnections(from.database, true));
  const source = await job.connect(from);
  // The source is closed before it loses its triggers, so that no client can write in between.
  await beside.query(allowConnections(from.database, false));
  await unsubscribeSource(source, name, record);
  await alterDatabase(beside, from.database, [...admitting(record), `RESET ${RECORD}`]);
  job.say(`The source is closed. To reopen it: ${allowConnections(from.database, true)}`);
}

/** Names the tables in which a client could have committed rows that never reached the cluster. */
async function warnOfOwnRows(job: Job, from: Endpoint, record: ReverseRecord): Promise<void> {
  const source = await job.connect(from);
  const filled: string[] = [];
  for (const table of await unguardedTables(source, record.name))
    if (
      !record.excluded.includes(contentKey(table)) &&
      (await source.exists(`TABLE ONLY ${table}`))
    )
      filled.push(table);
  source.close();
  job.warnOf(
    'the cluster lacks any rows that a superuser or a subscription has written to these tables of the source since the cut-over, which nothing prevented',
    filled,
  );
}

/** @returns the name of the reverse subscription */
async function requireCutOver(target: Target): Promise<string> {
  if ((await target.marker()) !== null)
    throw new Error('the import has not cut over; undo it with --cleanup');
  return await reverseName(target);
}

const notFollowing = (from: Endpoint, target: Target): string =>
  `database "${from.database}" of the source does not follow "${target.database}" of this cluster; give the URL and --dbname of an import with --reversible`;

async function reopen(job: Job, { admin, database }: Target): Promise<void> {
  if (!(await isClosed(admin, database))) return;
  await admin.query(allowConnections(database, true));
  job.say("The cluster's database accepts connections again");
}
