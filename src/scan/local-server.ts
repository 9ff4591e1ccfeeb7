/** The member's own server, as the scan queries it. */
import { pollUntil } from '../base/wait.ts';
import type { Parts } from '../postgres/parts.ts';
import { ownSession } from '../postgres/sql/local-session.ts';
import { type Row, type Session, sqlState } from '../postgres/sql/session.ts';
import type { Server } from './catalog.ts';

/** A role or a database may have set the last two, which would hide damage in the catalogs. */
const SETTINGS =
  '-c statement_timeout=0 -c lock_timeout=1000 -c search_path=pg_catalog -c max_parallel_workers_per_gather=0 -c zero_damaged_pages=off -c ignore_checksum_failure=off';
/** A login costs more than most queries, but DROP DATABASE waits only 5 s for a session to end. */
const IDLE_MS = 1000;
const LOGIN_MS = 10_000;
const QUERY_MS = 60_000;
const CHECKPOINT_MS = 600_000;
/** A locked catalog, a conflict with recovery and a deadlock pass. */
const PASSING = ['55P03', '40001', '40P01'];
const RETRY = { limitMs: 30_000, everyMs: 500 };

export function localServer(parts: Parts): Server {
  /** By database. A session is taken out while it works, so that no query waits for another. */
  const idle = new Map<string | undefined, { session: Session; cancel: () => void }>();
  const once = async (sql: string, database: string | undefined): Promise<Row[]> => {
    const kept = idle.get(database);
    idle.delete(database);
    kept?.cancel();
    const session = kept?.session ?? ownSession(parts, SETTINGS, database);
    const timeoutMs = sql === 'CHECKPOINT' ? CHECKPOINT_MS : QUERY_MS;
    const rows = await session
      .query(sql, timeoutMs, { patienceMs: LOGIN_MS })
      .catch((error: unknown) => {
        session.close();
        throw error;
      });
    const close = (): void => {
      idle.delete(database);
      session.close();
    };
    if (idle.has(database)) session.close();
    else idle.set(database, { session, cancel: parts.clock.after(IDLE_MS, close) });
    return rows;
  };
  return {
    dataDir: parts.places.dataDir,
    async query(sql, database) {
      const last = await pollUntil(
        parts.clock,
        RETRY,
        () => once(sql, database).catch((error: unknown) => ({ error })),
        (result) => Array.isArray(result) || !PASSING.includes(sqlState(result.error) ?? ''),
      );
      if (Array.isArray(last)) return last;
      throw last.error;
    },
  };
}
