/** The journey's machines, and the states of their cluster from which a part can start. */
import { SteadyWriter, waitFor } from '../../../support/lab/index.ts';
import {
  eventually,
  installOptional,
  joinThrough,
  primaryBehind,
  psql,
  standbys,
} from '../cluster-checks.ts';
import { type Machine, Machines } from '../machines.ts';
import { loginAt, Tutorial } from '../tutorial.ts';

export const PATIENTLY = { timeout: 120_000, interval: 500 };
export const INIT = 'init --scope shop --stop-postgresql';
export const WITH_BACKUPS = '--pgbouncer --backup-repository /mnt/backups';
export const FULL_BACKUP = /\d{8}-\d{6}F/;
export const NO_LEADER = /^(?!.*Leader)/s;
export const NO_SERVER = '! grep -sqx postgres /proc/[0-9]*/comm';

export const machines = new Machines();
export const tutorial = new Tutorial(machines);
export const db = (number: number): Machine => machines.get(`db${number}`);
export const ctl = (number: number, args: string): Promise<string> =>
  db(number).run(`sudo tenurectl ${args}`);

let writer: SteadyWriter | undefined;

/** Replaces the previous writer. */
export async function writeThrough(machine: Machine, table: string): Promise<SteadyWriter> {
  await stopWriter();
  const login = await loginAt(machine);
  writer = await SteadyWriter.start({ ...login, table, everyMs: 50, connectMs: 2000 });
  await writer.acknowledges(30);
  return writer;
}

export async function stopWriter(): Promise<void> {
  await writer?.stop();
}

export async function succeeds(machine: Machine, line: string): Promise<void> {
  await waitFor(line, PATIENTLY.timeout, () => machine.run(line).then(() => true), 1000);
}

export async function stopsItself(machine: Machine): Promise<void> {
  await succeeds(
    machine,
    `test -e /etc/tenure/removed && ${NO_SERVER} && ! sudo systemctl is-active 'tenure*'`,
  );
}

/** Waits until the repository has every commit so far. */
export async function archiveWal(primary: Machine): Promise<void> {
  const file = await psql(primary, 'SELECT pg_walfile_name(pg_switch_wal())');
  await eventually(primary, 'sudo find /mnt/backups/archive', new RegExp(`${file}-`));
}

/** A query through a machine's PgBouncer. */
export function pooled(machine: Machine): Promise<string> {
  return machine.run(
    `PGPASSWORD=$(sudo awk '/^superuser:/ { print $2 }' /etc/tenure/passwords.yml) psql -h ${machine.address} -p 6432 -U postgres -Atc 'SELECT 42'`,
  );
}

const db1Leads = async (): Promise<boolean> => (await primaryBehind(db(1))) === db(1).address;

export async function untilDb1MayLead(timeout = PATIENTLY.timeout): Promise<void> {
  const mayLead = async (): Promise<boolean> =>
    (await db1Leads()) || /would switch/.test(await ctl(1, 'switchover --dry-run --candidate db1'));
  await waitFor('db1 to be able to lead', timeout, mayLead, 500);
}

/** The pages assume that db1 leads, and that both standbys stream. */
export async function leadFromDb1(timeout = PATIENTLY.timeout): Promise<void> {
  await untilDb1MayLead(timeout);
  if (!(await db1Leads())) await ctl(1, 'switchover --force --candidate db1');
  const bothStream = async (seen: (text: string) => void): Promise<boolean> => {
    const list = await ctl(1, 'list');
    seen(list);
    const listed = /(Quorum Standby \| streaming.*){2}/s.test(list);
    return listed && (await standbys(db(1))).join() === 'db2,db3';
  };
  await waitFor('db2 and db3 to stream', timeout, bothStream, 500);
}

/** Also deletes the backups. */
export async function removeMachines(): Promise<void> {
  if (machines.all.length > 0) await machines.remove();
}

export async function newMachines(count: number): Promise<void> {
  await removeMachines();
  await machines.boot(count);
  await tutorial.install();
}

async function create(init: string): Promise<void> {
  await ctl(1, init);
  for (const number of [2, 3]) await joinThrough(db(1), db(number));
}

/** db1 to db4 have the tutorial's packages, and no cluster. */
export async function beforeTutorial(): Promise<void> {
  await newMachines(4);
  await installOptional(machines.all);
}

/** db1 to db3 are a cluster, and db4 is a new machine. None of them has PgBouncer or pgBackRest. */
export async function withoutBackups(): Promise<void> {
  await newMachines(4);
  await create(INIT);
  await leadFromDb1();
}

/** db1 to db3 are a cluster with PgBouncer and a backup. */
export async function withBackups(inherited: boolean): Promise<void> {
  if (!inherited || !(await ctl(2, 'show-config')).includes('/mnt/backups')) {
    await newMachines(3);
    await installOptional(machines.all);
    await create(`${INIT} ${WITH_BACKUPS}`);
    await eventually(db(1), 'sudo tenurectl backup list', FULL_BACKUP);
  }
  await leadFromDb1();
}
