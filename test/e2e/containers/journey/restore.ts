/** After a wrong DELETE: copies of the earlier data on new machines, and a restore in place. */
import { afterAll, expect, it } from 'vitest';
import type { Finding } from '../../../../src/protocol/health.ts';
import { guarantee, waitFor } from '../../../support/lab/index.ts';
import {
  asRoot,
  expectNoLostRow,
  installOptional,
  killAtEachStep,
  psql,
} from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';
import {
  archiveWal,
  db,
  machines,
  PATIENTLY,
  stopWriter,
  succeeds,
  tutorial,
  writeThrough,
} from './cluster.ts';
import { followRunbook } from './runbook.ts';

const ORDERS = 'SELECT id FROM orders ORDER BY id';
const SMALL_DISK = `systemctl stop 'postgresql*' etcd; rm -r /var/lib/etcd/*
  cp -a /var/lib /var/lib.copy; mount -t tmpfs -o size=1g tmpfs /var/lib; cp -a /var/lib.copy/. /var/lib`;
const JUNK = `INSERT INTO junk SELECT repeat('x', 1000) FROM generate_series(1, 16000)`;

/** The journey's tables are not in a database of their own. */
const inPostgres = (line: string): string => line.replace(' shop ', ' postgres ');

async function newDb4(): Promise<Machine> {
  const machine = await machines.bootNew('db4');
  await tutorial.install([machine]);
  await installOptional([machine]);
  return machine;
}

export function restore(): void {
  /** A time before the DELETE, and the rows of then. */
  let target: string;
  let orders: string;
  const atTarget = (line: string): string => line.replace('10 minutes ago', target);
  const expectOrders = (machine: Machine): Promise<void> =>
    guarantee('bad restore', async () => expect(await psql(machine, ORDERS)).toBe(orders));
  afterAll(() => machines.discard('db4'));

  it('A copy of earlier data', async () => {
    // Little WAL has to be replayed then, which the small disk can hold.
    await succeeds(db(1), 'sudo tenurectl backup create --type incr');
    await writeThrough(db(3), 'orders');
    // The lock keeps the writer from committing between the two queries.
    const locked = `BEGIN; LOCK orders; SELECT clock_timestamp(); ${ORDERS}; COMMIT`;
    const [time = '', ...ids] = (await psql(db(1), locked)).split('\n');
    [target, orders] = [time, ids.join('\n')];
    await psql(db(1), 'DELETE FROM orders');
    await stopWriter();
    await archiveWal(db(1));
    await (await newDb4()).run(asRoot(SMALL_DISK));
    await tutorial.follow('A copy of earlier data', 'recovery/new-cluster', atTarget);
    await expectOrders(db(4));
  });

  it("a runaway table fills the copy's disk, and the commands of doctor and the runbook drop tables", async () => {
    const follow = (heading: string): Promise<void> =>
      followRunbook('incidents/disk-filling', heading, {
        command: inPostgres,
        playedBy: ['db1', 'db4'],
      });
    await psql(db(4), 'CREATE UNLOGGED TABLE junk (filler text); CREATE TABLE small ()');
    await expect
      .poll(() => psql(db(4), JUNK).catch(String), { ...PATIENTLY, interval: 100 })
      .toContain('read-only transaction');
    const command = await waitFor('the remedy', PATIENTLY.timeout, async (seen) => {
      const { output } = await db(4).type('sudo tenurectl doctor -f json 2> /dev/null');
      seen(output);
      const findings: Finding[] = JSON.parse(output).findings;
      const full = findings.find(({ id, problem }) => id === 'disk.full' && /junk/.test(problem));
      return full?.remedy.flatMap(({ text }) => text.match(/(?<=run there: ).*/) ?? [])[0];
    });
    await db(4).run(command.replace('TABLE name', 'TABLE small').replace('DATABASE', 'postgres'));
    await follow('Find the cause');
    await follow('Drop a table');
    await follow('The way back');
  });

  it('a copy continues after a power loss at each step, although systemd starts its units', async () => {
    const machine = await newDb4();
    const copy = `init --restore-from /mnt/backups --scope copy --time '${target}' --stop-postgresql --force`;
    const losses = await killAtEachStep(machine, copy, async () => {
      await machine.cutPower();
      await machine.powerOn();
    });
    expect(losses).toBeGreaterThan(4);
    await expectOrders(machine);
  });

  it('the deleted rows are copied back from a preview', async () => {
    // In the runbook, db4 is a delayed standby. delayed-standby.real.test.ts types its commands.
    const follow = (heading: string, page = 'incidents/data-deleted'): Promise<void> =>
      followRunbook(page, heading, {
        command: (line) => inPostgres(atTarget(line)),
        without: 'db4',
      });
    await follow('Find the time', 'recovery/tables');
    await follow('The way back');
    await follow('Restore the earlier data');
    await follow('Copy the rows back');
    // The writer has added rows since the target.
    expect((await psql(db(1), ORDERS)).split('\n')).toEqual(
      expect.arrayContaining(orders.split('\n')),
    );
    await psql(db(1), 'DROP TABLE orders');
    await follow('Bring back a dropped table', 'recovery/tables');
    await expectOrders(db(1));
    await follow('The way back');
    await psql(db(1), 'DELETE FROM orders');
  });

  it('Preview the restored data', async () => {
    const writer = await writeThrough(db(3), 'abandoned');
    await tutorial.follow('Preview the restored data', 'recovery/back-in-time', atTarget);
    await expectNoLostRow(db(1), writer);
  });

  it('Switch to the restored data', async () => {
    await tutorial.follow('Switch to the restored data', 'recovery/back-in-time');
    for (const number of [1, 2, 3]) await expectOrders(db(number));
    expect(await psql(db(2), "SELECT to_regclass('abandoned')")).toBe('');
  });

  it('Finish the restore', () => tutorial.follow('Finish the restore', 'recovery/back-in-time'));
}
