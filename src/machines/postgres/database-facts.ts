/** What a joining machine has to match and to hold. This machine's own data directory may be empty. */

import { join } from 'node:path';
import { clock, within } from '../../base/clock.ts';
import { readIfThere } from '../../base/files.ts';
import { formerManages } from '../adoption/files.ts';
import type { Snapshot } from '../cluster.ts';
import { localAddress } from '../layout.ts';
import type { Offer } from '../protocol.ts';
import { Refusal } from '../registry.ts';
import { type Machine, readDocument } from '../settings.ts';
import { mayHavePrimary } from '../sites/record.ts';
import { localSql, remoteSql, type Sql } from './sql.ts';

/** The size takes a system call for each file. */
const QUERY_MS = 30_000;

/** Other tablespaces may be on other disks. */
const FACTS =
  "SELECT current_setting('server_version_num')::int / 10000, pg_tablespace_size('pg_default')";

/** @throws Refusal the version is unknown */
export async function readDatabaseFacts(
  machine: Machine,
  { view }: Snapshot,
): Promise<Pick<Offer, 'postgresVersion' | 'databaseBytes'>> {
  const { layout, address, ports, name } = machine;
  const { upgrade } = view;
  const ask = (sql: Sql) => within(clock, QUERY_MS, 'PostgreSQL', sql(FACTS));
  const askLocal = async () => ask(await localSql(machine));
  const askPrimary = () =>
    remoteSql(machine, localAddress(address), ports.primary).then(ask).catch(askLocal);
  // HAProxy knows no primary until an adoption has switched, nor at a standby site.
  const [row] = formerManages(layout)
    ? []
    : await (mayHavePrimary(view) === false ? askLocal() : askPrimary()).catch(() => []);
  if (row !== undefined) return { postgresVersion: Number(row[0]), databaseBytes: Number(row[1]) };
  if (upgrade?.phase === 'switched') return { postgresVersion: upgrade.target.version };
  const dataDir = (await readDocument(layout.tenure))?.getIn(['postgresql', 'data_dir']);
  const version = await readIfThere(join(String(dataDir), 'PG_VERSION'));
  if (version !== null) return { postgresVersion: Number(version) };
  throw new Refusal(`${name} has no data and reaches no primary; join through another machine`);
}
