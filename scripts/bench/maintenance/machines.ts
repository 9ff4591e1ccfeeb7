/** The tutorial's cluster on loopback addresses, with backups, PgBouncer and a table of the turn's size. */
import type { QueryResultRow } from 'pg';
import { OLD } from '../../../test/ctl/maintenance/upgrade/site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../../../test/machines/site.ts';
import { query, waitFor } from '../../../test/support/lab/index.ts';
import { filling, LONG_MS, type SizeTurn } from './data.ts';

export const sqlOn = (machine: TestMachine, sql: string): Promise<QueryResultRow[]> =>
  query({ ...machine.login(PORTS.postgres), statementMs: LONG_MS }, sql);

export const ctlOn = async (machine: TestMachine, ...args: string[]): Promise<string> =>
  succeeded(await machine.ctl(...args));

/** The first machine is the primary. */
export async function filledMachines({
  lab,
  subject,
}: SizeTurn): Promise<[TestMachine, TestMachine, TestMachine]> {
  const machine = siteIn(lab);
  const [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
  const options = ['--pgbouncer', '--backup-repository', lab.path('backups')];
  await found([db1, db2, db3], '--postgres-version', `${OLD}`, ...options);
  await sqlOn(db1, filling(subject.mb));
  // An autovacuum, the first backup and the WAL of the table would otherwise be measured too.
  await sqlOn(db1, 'VACUUM ANALYZE filled');
  await waitFor('a backup', LONG_MS, () => ctlOn(db1, 'backup', 'create'), 1000);
  return [db1, db2, db3];
}
