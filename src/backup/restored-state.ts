/** Reads from a recovered server what the operator has to know about its data. */
import type { Connect } from './isolated-server.ts';
import { QUERY_MS } from './recover.ts';

const LAST_TRANSACTION = `SELECT to_char(pg_last_xact_replay_timestamp() AT TIME ZONE 'UTC',
  'YYYY-MM-DD HH24:MI:SS.US "UTC"') AS at`;
const PREPARED =
  'SELECT quote_literal(gid) AS gid, database FROM pg_prepared_xacts ORDER BY prepared';

/** When the last replayed transaction ended. Only the server that did the recovery knows it. */
export function readLastTransaction(
  connect: Connect,
  database: string,
): Promise<string | undefined> {
  return connect(
    database,
    async (session) => (await session.query(LAST_TRANSACTION, QUERY_MS))[0]?.at ?? undefined,
  );
}

/** A transaction manager that has seen one of them end will never end it again. */
export async function describePrepared(connect: Connect, first: string): Promise<string[]> {
  const rows = await connect(first, (session) => session.query(PREPARED, QUERY_MS));
  return rows.map(
    ({ gid, database }) =>
      `the prepared transaction ${gid} in database ${database} is open again in these data, and holds its locks until you run COMMIT PREPARED or ROLLBACK PREPARED`,
  );
}
