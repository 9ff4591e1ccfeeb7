/** Queries for diagnostics, on sessions of their own. */
import type { Parts } from '../parts.ts';
import { ownSession } from '../sql/local-session.ts';
import type { Session } from '../sql/session.ts';

const LOGIN_MS = 3000;
const QUERY_MS = 4000;
const SETTINGS = '-c statement_timeout=2000 -c lock_timeout=500 -c search_path=pg_catalog';

/** Returns the single row of a query, with JSON's types. */
export type Select = <T>(sql: string) => Promise<T>;

export function diagnosticsSession(
  parts: Parts,
  database?: string,
): { readonly select: Select; loginError(): Promise<unknown>; close(): void } {
  const session = ownSession(parts, SETTINGS, database);
  return {
    select: selectOn(session),
    loginError: () =>
      session.connect({ patienceMs: LOGIN_MS }).then(
        () => null,
        (error: unknown) => error,
      ),
    close: () => session.close(),
  };
}

export function selectOn(session: Session): Select {
  return async (sql) => {
    const [row] = await session.query(`SELECT to_json(q)::text AS json FROM (${sql}) q`, QUERY_MS, {
      patienceMs: LOGIN_MS,
    });
    return JSON.parse(row?.json ?? '');
  };
}
