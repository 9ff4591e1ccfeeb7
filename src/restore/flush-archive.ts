/** Brings the archive up to the primary's present state. */
import { ProgressWatch } from '../base/progress.ts';
import { marked } from '../postgres/archive/wal-files.ts';
import { timeoutsOf } from '../postgres/parts.ts';
import { withOwnSession } from '../postgres/sql/local-session.ts';
import type { Work } from './record.ts';

const POLL_MS = 100;
/** PostgreSQL's archiver pauses for a minute after this many failures. */
const TRIES = 3;
const SETTINGS = '-c synchronous_commit=local -c search_path=pg_catalog';

/** @throws Error WAL is not being archived */
export function flushArchive({ context: { parts }, signal }: Work): Promise<void> {
  const { stallMs } = timeoutsOf(parts);
  return withOwnSession(parts, SETTINGS, async (session) => {
    const ask = async (sql: string): Promise<string> =>
      (await session.query(`SELECT (${sql})::text AS answer`, stallMs))[0]?.answer ?? '';
    const failures = async (): Promise<number> =>
      Number(await ask('SELECT failed_count FROM pg_stat_archiver'));
    const failedBefore = await failures();
    // Recovery reaches a time only if a later commit follows it.
    await ask('txid_current()');
    const last = await ask('pg_walfile_name(pg_switch_wal())');
    const watch = new ProgressWatch(parts.clock, { stallMs });
    for (;;) {
      const waiting = (await marked(parts.places.wal, 'ready')).filter((name) => name <= last);
      if (waiting.length === 0) return;
      watch.note(waiting.length);
      if (watch.expired() !== null || (await failures()) >= failedBefore + TRIES)
        throw new Error(`archive_command fails or hangs, and ${waiting.length} WAL files wait`);
      await parts.clock.wait(POLL_MS, signal);
      signal.throwIfAborted();
    }
  });
}
