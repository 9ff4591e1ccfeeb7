/** The tutorial's cluster on loopback addresses, with backups and PgBouncer, at any size. */
import { found, PORTS, siteIn, type TestMachine } from '../../../test/machines/site.ts';
import { type Lab, query, waitFor } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { LONG_MS } from '../maintenance/data.ts';
import { ctlOn, sqlOn } from '../maintenance/machines.ts';

const TABLES = 100;

export async function startCluster(lab: Lab, members: number): Promise<TestMachine[]> {
  const machine = siteIn(lab);
  const first = machine('db1');
  const others = Array.from({ length: members - 1 }, (_, index) => machine(`db${index + 2}`));
  await found([first], '--pgbouncer', '--backup-repository', lab.path('backups'));
  for (const other of others) await other.join(first, await first.newToken());
  // The first backup would otherwise be measured too.
  await waitFor('a backup', LONG_MS, () => ctlOn(first, 'backup', 'create'), 1000);
  return [first, ...others];
}

/** @throws AggregateError `sql` is true on none of them */
export const firstWith = (machines: readonly TestMachine[], sql: string): Promise<TestMachine> =>
  Promise.any(machines.map(async (one) => ((await one.values(sql))[0] ? one : Promise.reject())));

export const primaryOf = (machines: readonly TestMachine[]): Promise<TestMachine> =>
  waitFor('a primary', LONG_MS, () => firstWith(machines, 'SELECT NOT pg_is_in_recovery()'), 1000);

/**
 * Adds databases of {@link TABLES} tables. Each member copies the files of a template by itself, which is much faster than a clone of them. That overloads the
 * host, so the cluster is paused meanwhile.
 */
export async function fill(machines: readonly TestMachine[], databases: number): Promise<void> {
  const primary = await primaryOf(machines);
  await ctlOn(primary, 'pause', '--wait');
  const alterSystem = async (change: string): Promise<void> => {
    for (const one of machines) {
      await sqlOn(one, `ALTER SYSTEM ${change}`);
      await sqlOn(one, 'SELECT pg_reload_conf()');
    }
  };
  await alterSystem('SET fsync = off');
  await sqlOn(primary, 'CREATE DATABASE d1');
  const template = { ...primary.login(PORTS.postgres), database: 'd1', statementMs: LONG_MS };
  await query(
    template,
    `DO $$ BEGIN FOR n IN 1..${TABLES} LOOP
      EXECUTE format('CREATE TABLE t%s (id int PRIMARY KEY); INSERT INTO t%1$s VALUES (1)', n); END LOOP; END $$`,
  );
  for (let number = 2; number <= databases; number += 1)
    await sqlOn(primary, `CREATE DATABASE d${number} TEMPLATE d1 STRATEGY FILE_COPY`);
  const last = `SELECT FROM pg_database WHERE datname = 'd${databases}'`;
  for (const one of machines) {
    const hasAll = async (): Promise<boolean> => (await sqlOn(one, last)).length > 0;
    await waitFor(`all databases on ${one.name}`, LONG_MS, hasAll, 1000);
    await sqlOn(one, 'CHECKPOINT');
  }
  await run(['sync', '--file-system', primary.layout.root], { deadlineMs: LONG_MS });
  await alterSystem('RESET fsync');
  await ctlOn(primary, 'resume');
}
