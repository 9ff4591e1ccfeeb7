/**
 * --data-only: loads an SQLite file into the tables that the application's migrations have made.
 * Everything happens in one transaction, so a failure keeps the rows that the tables had, and a dry
 * run is the same work followed by a rollback. pgloader cannot take part in a transaction.
 */
import { escapeIdentifier as quote } from 'pg';
import { messageOf } from '../../base/errors.ts';
import { type Comparison, compare } from '../compare.ts';
import type { Connection } from '../connection.ts';
import { lockAgainstWrites, requireFillable, requireForeignKeys } from '../filling.ts';
import type { Job } from '../job.ts';
import type { ImportRequest } from '../request.ts';
import { TEXT_FORMATS } from '../tables.ts';
import type { Target } from '../target.ts';
import { firingTriggers, setTriggers } from '../triggers.ts';
import { type Destination, destinationsOf } from './destinations.ts';
import type { SqliteFile, SqliteTable } from './file.ts';
import { keyColumns } from './indexes.ts';
import { insertRows } from './insert.ts';

const WITH_PARTITIONS = `SELECT unnest($1::regclass[])::oid UNION
  SELECT relid FROM unnest($1::regclass[]) t, pg_partition_tree(t)`;

/** Like foreign keys, deferrable constraints are checked by triggers. Rebuilding their indexes checks them. */
const RECHECKS = `SELECT 'REINDEX INDEX ' || c.oid::regclass FROM pg_index JOIN pg_class c ON c.oid = indexrelid
  WHERE NOT indimmediate AND relkind = 'i' AND indrelid = ANY ($1::oid[])`;

/** The same id may stand for different rows in the file and in the target. */
const KEYS_TO_KEPT_TABLES = `SELECT format('%I on %s', conname, conrelid::regclass) FROM pg_constraint
  WHERE contype = 'f' AND conparentid = 0 AND (conrelid = ANY ($1::oid[])) <> (confrelid = ANY ($1::oid[]))
    AND pg_relation_size(CASE WHEN conrelid = ANY ($1::oid[]) THEN confrelid ELSE conrelid END) > 0
  ORDER BY 1`;

export async function fillTables(
  job: Job,
  request: ImportRequest,
  target: Target,
  file: SqliteFile,
  tables: readonly SqliteTable[],
): Promise<void> {
  const copy = await target.connect();
  await copy.query(`BEGIN; ${TEXT_FORMATS}; SET LOCAL lock_timeout = '30s'`);
  const destinations = await destinationsOf(job, copy, file, tables);
  const relations = destinations.map(({ relation }) => relation);
  await job.step('Locking the tables against writes', () => lockAgainstWrites(copy, relations));
  await requireFillable(job, copy, relations, request.truncate === true);
  const oids = await copy.column(WITH_PARTITIONS, [relations]);
  for (const key of await copy.column(KEYS_TO_KEPT_TABLES, [oids]))
    job.warn(
      `foreign key ${key} links imported rows with rows that the target keeps; check that the keys mean the same in both`,
    );
  const triggers = await firingTriggers(copy, oids);
  await setTriggers(copy, triggers, 'disabled');
  // A sequence that this transaction has restarted is rolled back with it, even after nextval().
  await advanceSequences(copy, file, destinations);
  const comparisons: Comparison[] = [];
  const load = async (): Promise<void> => {
    for (const { rows } of destinations) await copy.query(`DELETE FROM ${rows}`);
    for (const table of destinations) comparisons.push(await insertRows(job, copy, file, table));
  };
  const title = request.dryRun
    ? 'Loading rows in a transaction that is rolled back'
    : 'Loading rows';
  await job.step(title, load, () => file.position);
  await job.step('Checking constraints', async () => {
    await requireForeignKeys(copy, relations);
    for (const recheck of await copy.column(RECHECKS, [oids])) await copy.query(recheck);
  });
  await advanceSequences(copy, file, destinations);
  await setTriggers(copy, triggers, 'enabled');
  await compare(job, comparisons);
  for (const view of await copy.column("SELECT oid::regclass FROM pg_class WHERE relkind = 'm'"))
    job.warn(`materialized view ${view} is not refreshed`);
  if (request.dryRun) return void (await copy.query('ROLLBACK'));
  await job.step('Analyzing tables', () => copy.query(`ANALYZE ${relations.join()}`));
  await copy.query('COMMIT').catch((error: unknown) => {
    throw new Error(
      `${messageOf(error)}. The rows may or may not have been committed; run the import again with --truncate`,
    );
  });
  target.state = 'finished';
}

/** Moves each sequence past the values in its column and past SQLite's AUTOINCREMENT counter, never back. */
async function advanceSequences(
  copy: Connection,
  file: SqliteFile,
  destinations: readonly Destination[],
): Promise<void> {
  for (const { source, columns, pairs, relation } of destinations)
    for (const { name, baseType, sequence } of columns) {
      if (sequence === null || !/^(smallint|integer|bigint|numeric)$/.test(baseType)) continue;
      const isKey = pairs.some(
        ({ from, to }) => to.name === name && from === keyColumns(source)[0],
      );
      const next = await copy.value(
        `SELECT trunc(CASE WHEN seqincrement > 0
            THEN greatest(next, highest + seqincrement, nullif($2::numeric, 0) + seqincrement)
            ELSE least(next, lowest + seqincrement) END)
           FROM pg_sequence,
             (SELECT last_value::numeric AS last, is_called FROM ${sequence}) s,
             LATERAL (SELECT last + is_called::int * seqincrement AS next) n,
             (SELECT max(${quote(name)})::numeric AS highest, min(${quote(name)})::numeric AS lowest FROM ${relation}) t
          WHERE seqrelid = $1::regclass`,
        [sequence, String(isKey ? file.counter(source.name) : 0n)],
      );
      const rejection = await copy.rejection(`ALTER SEQUENCE ${sequence} RESTART ${BigInt(next)}`);
      if (rejection !== null) throw new Error(`cannot advance sequence ${sequence} (${rejection})`);
    }
}
