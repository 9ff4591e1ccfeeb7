/** The named collations whose recorded version is not the primary's. Each database has its own. */
import type { NamedCollationFacts } from '../../protocol/diagnostics.ts';
import type { Parts } from '../parts.ts';
import { collationsQuery, type UsedCollation } from '../sql/collations.ts';
import { diagnosticsSession, type Select } from './query.ts';

const DATABASES = `SELECT current_setting('server_version_num')::int / 10000 AS version,
  ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND NOT pg_is_in_recovery() ORDER BY 1) AS databases`;

/** Empty on a standby. */
export async function readNamedCollations(
  parts: Parts,
  select: Select,
): Promise<NamedCollationFacts> {
  const { version, databases } = await select<{ version: number; databases: string[] }>(DATABASES);
  const found: NamedCollationFacts[number][] = [];
  for (const database of databases) {
    const session = diagnosticsSession(parts, database);
    const { collations } = await session
      .select<{ collations: UsedCollation[] }>(collationsQuery(version, 'mismatched'))
      .finally(session.close);
    for (const { name, recorded, actual, indexes } of collations)
      if (name !== null && actual !== null)
        found.push({ database, name, recorded, actual, indexes: indexes.map((one) => one.name) });
  }
  return found;
}
