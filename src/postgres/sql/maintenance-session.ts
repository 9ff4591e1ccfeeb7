/** The daemon's sessions for statements that may take hours, such as ANALYZE and REINDEX. */
import { addAbortListener } from 'node:events';
import type { Parts } from '../parts.ts';
import { ownSession } from './local-session.ts';
import { type Maintenance, optionsOf, type SessionSettings } from './maintenance.ts';

/** In strict mode, commits would otherwise wait for the first clone. */
export const MAINTENANCE_SETTINGS =
  '-c synchronous_commit=local -c statement_timeout=0 -c lock_timeout=0 -c default_transaction_read_only=off';

/** The server gives no sign of progress within a large table. */
const STATEMENT_MS = 7 * 24 * 3600 * 1000;

interface Work {
  readonly parts: Parts;
  readonly signal: AbortSignal;
}

/** Each statement has its own connection, so that a failure does not affect the next. */
export async function runMaintenance(
  { parts, signal }: Work,
  database: string | undefined,
  statement: string,
  settings: SessionSettings = {},
): Promise<readonly Readonly<Record<string, string | null>>[]> {
  signal.throwIfAborted();
  const options = [MAINTENANCE_SETTINGS, ...optionsOf(settings)].join(' -c ');
  using session = ownSession(parts, options, database);
  using _closing = addAbortListener(signal, () => session.close());
  return await session.query(statement, STATEMENT_MS);
}

/** @param database undefined: the daemon's own */
export function localMaintenance(work: Work, database: string | undefined): Maintenance {
  const run = (statement: string, settings?: SessionSettings) =>
    runMaintenance(work, database, statement, { search_path: 'pg_catalog', ...settings });
  return {
    select: async (query) => {
      const [row] = await run(`SELECT to_json(q)::text AS json FROM (${query}) q`);
      return JSON.parse(row?.json ?? '');
    },
    run: async (statement, settings) => void (await run(statement, settings)),
    announce: (statement) =>
      work.parts.log('info', `running ${statement} in the database ${database}`),
  };
}
