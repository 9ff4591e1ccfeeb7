/**
 * Damage that a faulty disk or a careless administrator does to a data directory. The functions change files behind
 * PostgreSQL's back, so they work whether the server runs or not. Only those that take a `Server` need it to run.
 */
import { open, readdir, rm, stat, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { waitFor } from './wait.ts';

const PAGE = 8192;
const WAL_SEGMENT = /^[0-9A-F]{24}$/;

/** A running server, such as a `Node` or a `PostgresServer`. */
export interface Server {
  /** The data directory, as the test's process reaches it. */
  readonly dataDir: string;
  query(sql: string, values?: readonly unknown[]): Promise<readonly Record<string, unknown>[]>;
}

async function scalar(server: Server, sql: string, values: unknown[] = []): Promise<string> {
  const [row] = await server.query(`SELECT (${sql})::text AS value`, values);
  return String(row?.value);
}

/** The first file of a table or index. Ask for it before the server stops. */
export async function relationFile(server: Server, relation: string): Promise<string> {
  return join(server.dataDir, await scalar(server, 'pg_relation_filepath($1)', [relation]));
}

/**
 * Makes `server` write the pages of `relation` to disk and drop them from its shared buffers. Call it before the
 * damage: a page in the buffers is not read again, and a dirty one would later overwrite the damage.
 *
 * Before PostgreSQL 17 no function evicts a buffer, so a table as large as the buffers is read until it has displaced
 * the relation. That table and two extensions are created on `primary`, in the schema `lab_damage`.
 */
export async function evictFromBuffers(
  server: Server,
  relation: string,
  primary: Server = server,
): Promise<void> {
  await primary.query(`
    CREATE SCHEMA IF NOT EXISTS lab_damage;
    CREATE EXTENSION IF NOT EXISTS pg_prewarm SCHEMA lab_damage;
    CREATE EXTENSION IF NOT EXISTS pg_buffercache SCHEMA lab_damage;
    CREATE TABLE IF NOT EXISTS lab_damage.filler WITH (fillfactor = 10) AS
      SELECT repeat('x', 500) FROM pg_settings, generate_series(1, setting::int * 5 / 4)
      WHERE name = 'shared_buffers'`);
  const written = await scalar(primary, 'pg_current_wal_flush_lsn()');
  const hasReplayed = 'NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= $1';
  await waitFor(`the replay of ${written}`, 30_000, async () => {
    return (await scalar(server, hasReplayed, [written])) === 'true';
  });
  const buffered = `SELECT count(*) FROM lab_damage.pg_buffercache WHERE relfilenode = pg_relation_filenode($1)`;
  await waitFor(`${relation} to leave the shared buffers`, 60_000, async () => {
    await server.query(`SELECT lab_damage.pg_prewarm('lab_damage.filler')`);
    return (await scalar(server, buffered, [relation])) === '0';
  });
}

/** Replaces `length` bytes of a file, which must have them, and syncs the change so that it outlasts a power loss. */
async function rewrite(
  file: string,
  position: number,
  length: number,
  change: (byte: number) => number,
): Promise<void> {
  const handle = await open(file, 'r+');
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), 0, length, position);
    if (bytesRead < length) throw new Error(`${file} ends before byte ${position + length}`);
    await handle.write(buffer.map(change), 0, length, position);
    await handle.sync();
  } finally {
    await handle.close();
  }
}

const inverted = (byte: number): number => byte ^ 0xff;
const zero = (): number => 0;

/** Changes bytes in the middle of a page, so that its checksum fails. */
export function damagePageOfFile(file: string, block = 0): Promise<void> {
  return rewrite(file, block * PAGE + PAGE / 2, 64, inverted);
}

/** Damages a page on a running server, so that the next query that needs the page fails. */
export async function damagePage(
  server: Server,
  relation: string,
  { block = 0, primary = server }: { readonly block?: number; readonly primary?: Server } = {},
): Promise<void> {
  const file = await relationFile(server, relation);
  await evictFromBuffers(server, relation, primary);
  await damagePageOfFile(file, block);
}

/** Cuts a relation's file to `pages`, by default to half of them. Every remaining page passes its checksum. */
export async function shortenFile(file: string, pages?: number): Promise<void> {
  const present = Math.floor((await stat(file)).size / PAGE);
  const kept = pages ?? Math.floor(present / 2);
  if (kept >= present) throw new Error(`${file} has only ${present} pages`);
  await truncate(file, kept * PAGE);
}

export function removeFile(file: string): Promise<void> {
  return rm(file);
}

export const CONTROL_DAMAGES = ['zeroed', 'short', 'missing', 'wrong checksum'] as const;
export type ControlDamage = (typeof CONTROL_DAMAGES)[number];

/** A running server rewrites the file at its next checkpoint, unless the file is missing. */
export function damageControlFile(dataDir: string, how: ControlDamage = 'zeroed'): Promise<void> {
  const file = join(dataDir, 'global', 'pg_control');
  switch (how) {
    case 'zeroed':
      return rewrite(file, 0, PAGE, zero);
    case 'short':
      return truncate(file, 100);
    case 'missing':
      return rm(file);
    case 'wrong checksum':
      // These bytes are part of the system identifier, so the file also seems to be another cluster's.
      return rewrite(file, 0, 4, inverted);
  }
}

/**
 * Zeroes all WAL from `lsn` on, on every timeline, as if the disk had lost those writes. If `lsn` is after the last
 * checkpoint record, the server starts without an error and lacks the later commits. Otherwise it cannot start.
 * @param lsn as PostgreSQL prints it, such as the result of `pg_current_wal_flush_lsn()`
 */
export async function zeroWalFrom(dataDir: string, lsn: string): Promise<void> {
  const [high = Number.NaN, low = Number.NaN] = lsn.split('/').map((part) => Number(`0x${part}`));
  const from = high * 2 ** 32 + low;
  const folder = join(dataDir, 'pg_wal');
  let zeroed = 0;
  for (const name of (await readdir(folder)).filter((one) => WAL_SEGMENT.test(one))) {
    const { size } = await stat(join(folder, name));
    const start = Number(`0x${name.slice(8, 16)}`) * 2 ** 32 + Number(`0x${name.slice(16)}`) * size;
    const offset = Math.max(0, from - start);
    if (!(offset < size)) continue;
    await rewrite(join(folder, name), offset, size - offset, zero);
    zeroed += 1;
  }
  if (zeroed === 0) throw new Error(`${folder} has no WAL at or after ${lsn}`);
}
