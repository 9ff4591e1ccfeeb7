/** Keeps an imported database from acting on its source. */
import { lookup } from 'node:dns/promises';
import { type CopyFacts, disableOutbound, findOutbound } from '../postgres/sql/outbound.ts';
import type { Connection } from './connection.ts';
import type { Excluded } from './exclusions.ts';
import type { Job } from './job.ts';
import { recopyTable } from './logical/unreplicated.ts';
import type { Table } from './tables.ts';

/** pg_cron starts a job as soon as its row is committed, so pg_restore must not load this table. */
export const CRON_JOBS = '"cron"."job"';

export async function copyFacts(source: Connection, admin: Connection): Promise<CopyFacts> {
  const { host, port, database } = source.endpoint;
  const resolved = await lookup(host, { all: true }).catch(() => []);
  const own = await source.column('SELECT host(inet_server_addr())');
  return {
    sourceHosts: [host, ...own, ...resolved.map(({ address }) => address)],
    sourcePorts: [port, Number(await source.value('SHOW port'))],
    databases: [database],
    // On another machine with the source's port, "localhost" is the copy itself.
    copyPort: Number(await admin.value('SHOW port')),
  };
}

export async function reportOutbound(
  job: Job,
  source: Connection,
  facts: CopyFacts,
  { extensions }: Excluded,
): Promise<void> {
  const query = async (sql: string) =>
    (await source.query(sql)).filter(({ extname }) => !extensions.includes(extname ?? ''));
  for (const { name, detail, sql } of await findOutbound(query, facts))
    job.warn(
      sql === null
        ? `${name} is imported unchanged: ${detail}`
        : `${name} is imported disabled, because ${detail}. To enable it in the cluster: ${sql.enable}`,
    );
}

/** Replaces the rows of `tables`, which become visible with the jobs among them already disabled. */
export async function recopyDisabled(
  source: Connection,
  copy: Connection,
  tables: readonly Table[],
  facts: CopyFacts | null,
): Promise<void> {
  await copy.query('BEGIN');
  for (const table of tables) await recopyTable(source, copy, table);
  if (facts !== null) await disableOutbound((sql) => copy.query(sql), facts);
  await copy.query('COMMIT');
}

/** Leaves the column that disables a job out of the comparison. */
export function comparable(table: Table): Table {
  if (table.name !== CRON_JOBS || table.publishable) return table;
  return { ...table, columns: table.columns.replace(', "active"', '') };
}
