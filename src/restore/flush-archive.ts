import { pollUntil } from '../base/wait.ts';
import { marked } from '../postgres/archive/wal-files.ts';
import { timeoutsOf } from '../postgres/parts.ts';
import { ownSession } from '../postgres/sql/local-session.ts';
import type { Work } from './record.ts';

/** PostgreSQL's archiver pauses for a minute after this many failures. */
const TRIES = 3;
const SETTINGS = '-c statement_timeout=0 -c synchronous_commit=local -c search_path=pg_catalog';

/**
 * Ends the primary's WAL segment, and waits until it is archived.
 * @throws Error WAL is not being archived
 */
export async function flushArchive({ context: { parts }, signal }: Work): Promise<void> {
  const { stallMs } = timeoutsOf(parts);
  using session = ownSession(parts, SETTINGS);
  const ask = async (sql: string): Promise<string> =>
    (await session.query(`SELECT (${sql})::text AS answer`, stallMs))[0]?.answer ?? '';
  const failures = async (): Promise<number> =>
    Number(await ask('SELECT failed_count FROM pg_stat_archiver'));
  const failedBefore = await failures();
  // This writes a commit record, because recovery can reach a target time only if a later commit follows it.
  await ask('txid_current()');
  const last = await ask('pg_walfile_name(pg_switch_wal())');
  let waiting = 0;
  await pollUntil(parts.clock, { limitMs: stallMs, signal }, async (onProgress) => {
    const { length } = (await marked(parts.places.wal, 'ready')).filter((name) => name <= last);
    if (length !== waiting) onProgress();
    waiting = length;
    return waiting === 0 || (await failures()) >= failedBefore + TRIES;
  });
  if (waiting > 0) throw new Error(`archive_command fails or hangs, and ${waiting} WAL files wait`);
}
