/**
 * Loads the rows with pgloader. Left to itself, pgloader opens the file for writing, reads each table
 * at a different time, rounds REAL to single precision and decodes text in a BLOB column as Base64.
 * It therefore gets a staging file, which has only text columns and plain names.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { escapeIdentifier } from 'pg';
import { pgloaderAdvice } from '../../base/packages.ts';
import { failureOf, run } from '../../postgres/exec/run.ts';
import { writePgpass } from '../../postgres/sql/conninfo.ts';
import { type Digest, rowHash } from '../compare.ts';
import type { Endpoint } from '../connection.ts';
import type { Job } from '../job.ts';
import { generationsOf } from './columns.ts';
import type { SqliteFile, SqliteTable } from './file.ts';
import { inputText } from './types.ts';

export interface StagedTable extends SqliteTable {
  /** Of the rows in the original file. */
  readonly digest: Digest;
  readonly widestRow: number;
}

const STAGING_FILE = 'staging.sqlite';
/** pgloader limits its queue by rows, so the limit is derived from the widest row. */
const QUEUE_CHARACTERS = 4_000_000;
/** pgloader says this of each typed column. It describes the staging file, not the user's data. */
const STAGED_AS_TEXT = /^Source column \S+ is casted to type "text" which is not the same as /;
/** Enough that those lines displace no other message. */
const OUTPUT_BYTES = 32_000_000;

/** The name of a table or column during the load. */
export function stagingName(index: number): string {
  return `tenure_import_${index}`;
}

export async function checkPgloader({ clock, signal }: Job, { user }: Endpoint): Promise<void> {
  const result = await run({ file: 'pgloader', args: ['--version'], clock, signal });
  if (result.exitCode !== 0) throw new Error(`${failureOf(result)}; ${pgloaderAdvice()}`);
  if (user.sslmode?.startsWith('verify') || user.channel_binding === 'require')
    throw new Error(
      "pgloader cannot verify the server as the superuser's TLS settings demand; run the import on the leader with TENURE_SUPERUSER_SSLMODE=require and TENURE_SUPERUSER_CHANNEL_BINDING=prefer",
    );
}

export async function stage(
  file: SqliteFile,
  tables: readonly SqliteTable[],
  directory: string,
): Promise<StagedTable[]> {
  using staging = new DatabaseSync(join(directory, STAGING_FILE));
  staging.exec('PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; BEGIN');
  const staged: StagedTable[] = [];
  for (const [index, table] of tables.entries()) {
    const { name, columns } = table;
    const loaded = generationsOf(table).map((expression) => expression === null);
    const stored = columns.flatMap((_, at) => (loaded[at] ? `${stagingName(at)} text` : []));
    staging.exec(`CREATE TABLE ${stagingName(index)} (${stored.join()})`);
    const insert = staging.prepare(
      `INSERT INTO ${stagingName(index)} VALUES (${stored.map(() => '?').join()})`,
    );
    const digest = { rows: 0n, sum: 0n };
    let widestRow = 1;
    await file.scan(
      name,
      columns.map((column) => escapeIdentifier(column.name)),
      (row) => {
        const inputs: (string | null)[] = [];
        const compared: (string | null)[] = [];
        for (const [at, { type }] of columns.entries()) {
          const value = row[at] ?? null;
          if (loaded[at]) inputs.push(value === null ? null : inputText(type, value));
          // A generated zero has no sign in PostgreSQL; see generationsOf.
          const expected = value === 0 && !loaded[at] ? 0 : value;
          compared.push(expected === null ? null : type.compared(expected));
        }
        insert.run(...inputs);
        digest.rows += 1n;
        digest.sum += rowHash(JSON.stringify(compared));
        widestRow = Math.max(
          widestRow,
          inputs.reduce((sum, text) => sum + (text?.length ?? 0), 0),
        );
      },
    );
    staged.push({ ...table, digest, widestRow });
  }
  staging.exec('COMMIT');
  return staged;
}

export async function load(
  job: Job,
  target: Endpoint,
  tables: readonly StagedTable[],
  directory: string,
): Promise<void> {
  const { clock, signal } = job;
  const queued = tables.reduce(
    (rows, { widestRow }) => Math.min(rows, Math.ceil(QUEUE_CHARACTERS / widestRow)),
    2000,
  );
  await writeFile(
    join(directory, 'import.load'),
    `LOAD DATABASE FROM sqlite://${STAGING_FILE} INTO postgresql:///?dbname=${encodeURIComponent(target.database)}&sslmode=${target.user.sslmode ?? 'prefer'}
     WITH data only, reset no sequences, on error stop, workers = 2, concurrency = 1, prefetch rows = ${queued}
     SET search_path to 'public', timezone to 'UTC', statement_timeout to '0', application_name to '${target.applicationName}';\n`,
  );
  const passfile = join(directory, 'pgpass');
  await writePgpass(passfile, '*', target.port, target.user);
  const result = await run({
    file: 'pgloader',
    args: ['--root-dir', `${directory}/`, '--no-ssl-cert-verification', 'import.load'],
    cwd: directory,
    keptBytes: OUTPUT_BYTES,
    env: {
      LC_ALL: 'C.UTF-8',
      TMPDIR: directory,
      PGHOST: target.host,
      PGPORT: String(target.port),
      PGUSER: target.user.username,
      PGPASSFILE: passfile,
      // With sslmode=require, pgloader checks the issuer despite --no-ssl-cert-verification.
      ...(target.user.sslrootcert ? { SSL_CERT_FILE: target.user.sslrootcert } : {}),
    },
    clock,
    signal,
  });
  signal.throwIfAborted();
  const messages = messagesOf(`${result.stdout}\n${result.stderr}`);
  // pgloader exits with 0 after most errors.
  const error = messages.find(({ level }) => level !== 'WARNING');
  for (const message of messages) if (message !== error) job.warn(`pgloader: ${message.text}`);
  if (error !== undefined) throw new Error(`pgloader: ${error.text}`);
  if (result.exitCode !== 0) throw new Error(failureOf(result));
}

/** PostgreSQL's DETAIL, HINT and CONTEXT follow a message on lines of their own. */
function messagesOf(output: string): { level: string; text: string }[] {
  const message = /^\S+ (WARNING|ERROR|FATAL) (.*(?:\n(?:DETAIL|HINT|CONTEXT): .*)*)/gm;
  return [...output.matchAll(message)]
    .map(([, level = '', text = '']) => ({ level, text }))
    .filter(({ text }) => !STAGED_AS_TEXT.test(text));
}
