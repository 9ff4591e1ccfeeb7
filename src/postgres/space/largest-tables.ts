/** Names the largest tables by the sizes of their files, since pg_total_relation_size waits for locks. */
import { basename } from 'node:path';
import { escapeLiteral } from 'pg';
import type { SpaceHolder } from '../../protocol/resources.ts';
import { diagnosticsSession } from '../diagnostics/query.ts';
import type { Parts } from '../parts.ts';
import { largestFirst } from './directory-sizes.ts';

const MOST = 3;
/** An empty database has about 8 MB. */
const SMALL_DATABASE_BYTES = 12 * 1024 ** 2;

type Tables = NonNullable<SpaceHolder['tables']>;

const tablesSql = (folder: string): string => `SELECT coalesce(json_agg(t), '[]') AS value FROM (
  SELECT current_database() AS database, coalesce(main.oid, indrelid, c.oid)::regclass::text AS name, sum(bytes) AS bytes
  FROM (SELECT substring(f FROM '^[0-9]+')::oid AS node, sum((pg_stat_file(${folder} || f, true)).size) AS bytes
    FROM pg_ls_dir(${folder}) f GROUP BY 1) files
  JOIN pg_class c ON c.relfilenode = node
  LEFT JOIN pg_index ON indexrelid = c.oid
  LEFT JOIN pg_class main ON main.reltoastrelid = coalesce(indrelid, c.oid)
  GROUP BY 2 HAVING sum(bytes) > 2097152 ORDER BY 3 DESC LIMIT ${MOST}) t`;

/** Leaves out a database that cannot be read. @param directories largest first */
export async function largestTables(
  parts: Parts,
  directories: readonly SpaceHolder[],
): Promise<Tables> {
  const found: Tables[number][] = [];
  const databases = directories.filter(
    ({ name, bytes }) => /\/\d+$/.test(name) && bytes > SMALL_DATABASE_BYTES,
  );
  for (const { name } of databases.slice(0, MOST)) {
    const database = await selectValue<string>(
      parts,
      `SELECT datname AS value FROM pg_database WHERE oid = ${basename(name)} AND datallowconn`,
    );
    if (database === null) continue;
    const sql = tablesSql(escapeLiteral(`${name}/`));
    found.push(...((await selectValue<Tables>(parts, sql, database)) ?? []));
  }
  return largestFirst(found).slice(0, MOST);
}

async function selectValue<T>(parts: Parts, sql: string, database?: string): Promise<T | null> {
  const { select, close } = diagnosticsSession(parts, database);
  const row = await select<{ value: T }>(sql).catch(() => null);
  close();
  return row?.value ?? null;
}
