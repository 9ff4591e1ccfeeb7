/** The member's own server, as the scan queries it. */
import { pollUntil } from '../base/wait.ts';
import type { Parts } from '../postgres/parts.ts';
import { localSession } from '../postgres/sql/local-session.ts';
import { type Row, sqlState } from '../postgres/sql/session.ts';
import type { Server } from './catalog.ts';

/** A role or a database may have set the last two, which would hide damage in the catalogs. */
const SETTINGS =
  '-c statement_timeout=0 -c lock_timeout=1000 -c search_path=pg_catalog -c max_parallel_workers_per_gather=0 -c zero_damaged_pages=off -c ignore_checksum_failure=off';
const LOGIN_MS = 10_000;
const QUERY_MS = 60_000;
const CHECKPOINT_MS = 600_000;
/** A locked catalog, a conflict with recovery and a deadlock pass. */
const PASSING = ['55P03', '40001', '40P01'];
const RETRY = { limitMs: 30_000, everyMs: 500 };

export function localServer(parts: Parts): Server {
  const once = async (sql: string, database: string | undefined): Promise<Row[]> => {
    const session = localSession(parts, () => undefined, SETTINGS, database);
    const timeoutMs = sql === 'CHECKPOINT' ? CHECKPOINT_MS : QUERY_MS;
    return await session
      .query(sql, timeoutMs, { patienceMs: LOGIN_MS })
      .finally(() => session.close());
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
