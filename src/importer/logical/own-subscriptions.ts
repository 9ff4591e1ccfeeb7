/**
 * The subscriptions that the source had before the import. They would run again once the source is open for the
 * reverse subscription, and take changes from their publishers that the cluster then never gets.
 */
import type { Connection } from '../connection.ts';

const SUBSCRIPTIONS = `pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()`;

/** @returns their OIDs, which are ASCII and survive a renaming */
export function runningSubscriptions(source: Connection, reverseName: string): Promise<string[]> {
  return source.column(`SELECT s.oid FROM ${SUBSCRIPTIONS} AND subenabled AND subname <> $1`, [
    reverseName,
  ]);
}

/** The quoted names of those among `oids` that still exist, and are in that state. */
export function subscriptionNames(
  source: Connection,
  oids: readonly string[],
  state: 'enabled' | 'disabled',
): Promise<string[]> {
  return source.column(
    `SELECT quote_ident(subname) FROM ${SUBSCRIPTIONS} AND s.oid = ANY ($1::oid[]) AND subenabled = $2 ORDER BY 1`,
    [oids, state === 'enabled'],
  );
}

export async function setSubscriptions(
  source: Connection,
  oids: readonly string[],
  state: 'enabled' | 'disabled',
): Promise<void> {
  const [from, action] =
    state === 'enabled' ? (['disabled', 'ENABLE'] as const) : (['enabled', 'DISABLE'] as const);
  for (const name of await subscriptionNames(source, oids, from))
    await source.query(`ALTER SUBSCRIPTION ${name} ${action}`);
}
