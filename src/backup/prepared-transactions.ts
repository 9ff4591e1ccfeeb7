/** Names the prepared transactions that are open in recovered data. */
import type { Connect } from './isolated-server.ts';
import { QUERY_MS } from './recover.ts';

const PREPARED =
  'SELECT quote_literal(gid) AS gid, database FROM pg_prepared_xacts ORDER BY prepared';

/** A transaction manager that has seen one of them end will never end it again. */
export async function describePrepared(connect: Connect, first: string): Promise<string[]> {
  const rows = await connect(first, (session) => session.query(PREPARED, QUERY_MS));
  return rows.map(
    ({ gid, database }) =>
      `the prepared transaction ${gid} in database ${database} is open again in these data, and holds its locks until you run COMMIT PREPARED or ROLLBACK PREPARED`,
  );
}
