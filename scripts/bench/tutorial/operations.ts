/** --operations: each long operation once, on a database of a given size. */
import { asRoot, joinThrough, psql } from '../../../test/e2e/containers/cluster-checks.ts';
import type { Machine, Machines } from '../../../test/e2e/containers/machines.ts';
import { loginAt } from '../../../test/e2e/containers/tutorial.ts';
import { waitFor } from '../../../test/support/lab/index.ts';
import type { Options } from '../options.ts';
import { secondsOf, timeOutage, withWriter } from '../outage.ts';
import { figure, type Outcome, once, type Row } from '../rows.ts';
import { createFirst, LONG_MS, settle, WRITER } from './cluster.ts';

interface Input {
  readonly machines: Machines;
  readonly options: Options;
}

const TABLES = 100;
const MB_PER_SCALE = 15;
const OLDER = '/usr/lib/postgresql/15/bin';

const ctl = (machine: Machine, words: string): Promise<string> =>
  machine.run(`sudo tenurectl ${words}`);

export async function fill(primary: Machine, { mb: [mb = 0], databases }: Options): Promise<void> {
  await primary.run(`sudo -iu postgres pgbench -iq -s ${Math.ceil(mb / MB_PER_SCALE)}`);
  if (databases === 0) return;
  await psql(
    primary,
    `ALTER SYSTEM SET fsync = off; SELECT pg_reload_conf();
    CREATE DATABASE d1; \\c d1
    SELECT format('CREATE TABLE t%s (id int PRIMARY KEY); INSERT INTO t%1$s VALUES (1)', n)
      FROM generate_series(1, ${TABLES}) n \\gexec
    VACUUM ANALYZE;
    SELECT format('CREATE DATABASE d%s TEMPLATE d1 STRATEGY FILE_COPY', n)
      FROM generate_series(2, ${databases}) n \\gexec
    ALTER SYSTEM RESET fsync; SELECT pg_reload_conf();`,
  );
  await primary.run('sync');
}

/** Creates the cluster on the older PostgreSQL, and fills it before the standbys join. */
async function join({ machines, options }: Input): Promise<Outcome> {
  const script = `echo 'create_main_cluster = false' >> /etc/postgresql-common/createcluster.conf
    DEBIAN_FRONTEND=noninteractive dpkg -i /var/cache/older/*.deb`;
  await Promise.all(machines.all.map((one) => one.run(asRoot(script))));
  const first = await createFirst(machines, OLDER);
  await fill(first, options);
  await joinThrough(first, machines.get('db2'));
  return { values: { join: await secondsOf(() => joinThrough(first, machines.get('db3'))) } };
}

async function upgrade({ machines }: Input): Promise<Outcome> {
  const { entry } = await settle(machines);
  const outcome = await withWriter({ ...(await loginAt(entry)), ...WRITER }, async (writer) => {
    const inject = (): Promise<string> => ctl(entry, 'upgrade --to 17 --force');
    const { seconds, faultSeconds } = await timeOutage(writer, { inject, rowsAfter: 0 });
    return { upgrade: faultSeconds, 'upgrade-outage': seconds };
  });
  await ctl(entry, 'upgrade --finish --force');
  return outcome;
}

async function backUp({ machines }: Input): Promise<Outcome> {
  const { primary } = await settle(machines);
  // This waits for the backup that follows an upgrade.
  await ctl(primary, 'backup create --type incr');
  const backup = await secondsOf(() => ctl(primary, 'backup create --type full'));
  return {
    values: { backup, verify: await secondsOf(() => ctl(machines.get('db1'), 'backup verify')) },
  };
}

/** Changes the newest 1 % of the rows, and clones the standby that has not taken the backup. */
async function reinit({ machines }: Input): Promise<Outcome> {
  const { primary, candidate, entry } = await settle(machines);
  const backups = JSON.parse(await ctl(primary, 'backup list --format json'));
  const standby = backups.at(-1).Member === entry.name ? candidate : entry;
  await psql(
    primary,
    'UPDATE pgbench_accounts SET abalance = 1 WHERE aid > (SELECT max(aid) / 100 * 99 FROM pgbench_accounts)',
  );
  const clone = async (options: string): Promise<number> => {
    await settle(machines);
    return await secondsOf(async () => {
      await ctl(primary, `reinit shop ${standby.name} --force --wait ${options}`);
      const sql = `SELECT 1 FROM pg_stat_replication WHERE application_name = '${standby.name}' AND replay_lsn = sent_lsn AND state = 'streaming'`;
      await waitFor('the replay', LONG_MS, async () => (await psql(primary, sql)) === '1', 500);
    });
  };
  return { values: { reinit: await clone(''), 'reinit-whole': await clone('--from-leader') } };
}

async function restore({ machines }: Input): Promise<Outcome> {
  const { primary } = await settle(machines);
  const command = `backup restore --in-place --time '${await psql(primary, 'SELECT now()')}' --force`;
  const values = { restore: await secondsOf(() => ctl(primary, command)) };
  await ctl(primary, 'backup restore --in-place --finish --force');
  return { values };
}

const operation = (measure: Row<Input>['measure'], titles: Record<string, string>): Row<Input> => ({
  figures: Object.fromEntries(Object.entries(titles).map(([id, title]) => [id, figure(title)])),
  rounds: once,
  measure,
});

/** Each needs the ones before it. */
export const OPERATIONS: readonly Row<Input>[] = [
  operation(join, { join: '`join`' }),
  operation(upgrade, { upgrade: 'major upgrade', 'upgrade-outage': '… write outage' }),
  operation(backUp, { backup: 'full backup', verify: 'verification' }),
  operation(reinit, { reinit: '`reinit`', 'reinit-whole': '… with `--from-leader`' }),
  operation(restore, { restore: 'restore in place' }),
];
