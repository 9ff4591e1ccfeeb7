/** Streams the rows of one SQLite table into an existing table, in batches of bounded size. */
import { escapeLiteral, escapeIdentifier as quote } from 'pg';
import { messageOf } from '../../base/errors.ts';
import { type Comparison, digestOf, hashSql } from '../compare.ts';
import type { Connection } from '../connection.ts';
import type { Job } from '../job.ts';
import { type Conversion, conversionOf } from './conversion.ts';
import type { Destination } from './destinations.ts';
import type { SqliteFile } from './file.ts';

const BATCH_ROWS = 2000;
const BATCH_CHARACTERS = 1_000_000;

/** One array for each column. */
type Batch = (string | null)[][];
type Outcome = { readonly sum: string; readonly changed: string | null };

function rowBytes(values: readonly string[]): string {
  return `convert_to(ROW(${values.join()})::text, 'UTF8')`;
}

/** Inserts a batch, and returns the hash of its rows and a value that its column cannot hold exactly. */
function statementOf({ relation, pairs }: Destination, conversions: readonly Conversion[]): string {
  const arrays = conversions.map((_, at) => `unnest($${at + 1}::text[])`);
  const stored = conversions.map((conversion, at) => conversion.stored(`c${at}`));
  const changes = conversions.map(
    ({ subject, changed }, at) =>
      `WHEN ${changed(`c${at}`)} THEN format('%s cannot hold %L exactly', ${escapeLiteral(subject)}, left(c${at}, 60))`,
  );
  return `WITH batch (${conversions.map((_, at) => `c${at}`).join()}) AS (SELECT * FROM ROWS FROM (${arrays.join()})),
    inserted AS (INSERT INTO ${relation} (${pairs.map(({ to }) => quote(to.name)).join()})
      OVERRIDING SYSTEM VALUE SELECT ${stored.join()} FROM batch)
    SELECT sum(${hashSql(rowBytes(stored))}), min(CASE ${changes.join(' ')} END) AS changed FROM batch`;
}

/** @returns the comparison of the file's rows, in the target's types, with what the table then holds */
export async function insertRows(
  job: Job,
  copy: Connection,
  file: SqliteFile,
  destination: Destination,
): Promise<Comparison> {
  const { source, pairs, relation, rows } = destination;
  const conversions = pairs.map((pair) => conversionOf(job, file, source.name, pair));
  const statement = statementOf(destination, conversions);
  const digest = { rows: 0n, sum: 0n };
  let batch: Batch = pairs.map(() => []);
  let characters = 0;
  const flush = async (): Promise<void> => {
    const [outcome] = await copy.query<Outcome>(statement, batch).catch(async (error: unknown) => {
      const subject = await culprit(copy, conversions, batch).catch(() => null);
      throw new Error(
        `cannot import ${subject ?? `table ${quote(source.name)}`}: ${messageOf(error)}`,
      );
    });
    if (outcome?.changed) throw new Error(`${outcome.changed}; correct the value or the type`);
    digest.sum += BigInt(outcome?.sum ?? 0);
    batch = pairs.map(() => []);
    characters = 0;
  };
  const names = pairs.map(({ from }) => quote(from.name));
  await file.scan(source.name, names, (row) => {
    for (const [at, conversion] of conversions.entries()) {
      const value = row[at] ?? null;
      const text = value === null ? null : conversion.text(value);
      batch[at]?.push(text);
      characters += text?.length ?? 0;
    }
    digest.rows += 1n;
    return batch[0]?.length === BATCH_ROWS || characters >= BATCH_CHARACTERS ? flush() : undefined;
  });
  await flush();
  const bytes = rowBytes(pairs.map(({ to }) => quote(to.name)));
  return { name: relation, source: () => digest, target: () => digestOf(copy, bytes, rows) };
}

/** PostgreSQL's message about a failed cast names no column. Ends the failed transaction. */
async function culprit(
  copy: Connection,
  conversions: readonly Conversion[],
  batch: Batch,
): Promise<string | null> {
  await copy.query('ROLLBACK');
  for (const [at, { subject, stored }] of conversions.entries()) {
    const values = (batch[at] ?? []).map((text) => (text === null ? 'NULL' : escapeLiteral(text)));
    const cast = `SELECT count(${stored('c')}) FROM unnest(ARRAY[${values.join()}]::text[]) c`;
    if ((await copy.rejection(cast)) !== null) return subject;
  }
  return null;
}
