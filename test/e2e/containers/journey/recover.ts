/** The loss of two machines, of all addresses, and of everything but the backups. */
import { expect, it } from 'vitest';
import { guarantee, query } from '../../../support/lab/index.ts';
import { eventually, expectNoLostRow, installOptional, psql, standbys } from '../cluster-checks.ts';
import type { Machine } from '../machines.ts';
import { loginAt } from '../tutorial.ts';
import {
  archiveWal,
  ctl,
  db,
  INIT,
  leadFromDb1,
  machines,
  NO_SERVER,
  PATIENTLY,
  pooled,
  stopsItself,
  stopWriter,
  succeeds,
  tutorial,
  WITH_BACKUPS,
  writeThrough,
} from './cluster.ts';
import { followRunbook } from './runbook.ts';

const CONTROL = 'sudo sha256sum /var/lib/postgresql/shop/global/pg_control';
const AMCHECK =
  'cd /; sudo -u postgres /usr/lib/postgresql/*/bin/pg_amcheck --install-missing --heapallindexed -d postgres';

const onEach = (some: readonly Machine[], line: string): Promise<string[]> =>
  Promise.all(some.map((one) => one.run(line)));
const changeAddress = (number: number, host: number): Promise<void> =>
  db(number).changeAddress(`${machines.subnet}${host}`);

/** db1 stays off. */
async function expectFailover(table: string): Promise<void> {
  const writer = await writeThrough(db(3), table);
  await db(1).cutPower();
  await expectNoLostRow(db(3), writer);
  await stopWriter();
}

export function recover(): void {
  const lost = (): Machine[] => [db(1), db(2)];

  it('Recover on a survivor', async () => {
    const writer = await writeThrough(db(3), 'before_loss');
    // Their daemons keep running, and will have to learn of the recovery without tenure-machine.
    await onEach(lost(), 'sudo systemctl stop tenure-machine');
    await onEach(lost(), 'sudo ip link set eth0 down; sudo umount --lazy /mnt/backups');
    await stopWriter();
    await followRunbook('incidents/most-machines-lost', 'Find the cause');
    await followRunbook('incidents/most-machines-lost', 'Recover on a survivor');
    const [, time] = /Any commit after (.* UTC)/.exec(tutorial.transcript.at(-1) ?? '') ?? [];
    const login = await loginAt(db(3));
    const rows = 'SELECT id FROM before_loss';
    const present = (await query<{ id: string }>(login, rows)).map(({ id }) => Number(id));
    const announced = writer.acknowledged.filter(
      ({ at }) => performance.timeOrigin + at <= Date.parse(time ?? ''),
    );
    expect(announced.length).toBeGreaterThan(10);
    await guarantee('lost commit', () =>
      expect(announced.filter(({ id }) => !present.includes(id))).toEqual([]),
    );
    expect(await query(login, `${rows} WHERE at > '${time}'`)).toEqual([]);
  });

  it('Rotating credentials', () => tutorial.followOn(db(3), 'Rotating credentials', 'security'));

  it('the lost machines stop before they serve when the partition heals, and stay stopped', async () => {
    await succeeds(db(1), NO_SERVER);
    const before = await db(1).run(CONTROL);
    await onEach(lost(), 'sudo ip link set eth0 up');
    for (const machine of lost()) await stopsItself(machine);
    await Promise.all(lost().map((machine) => machine.reboot()));
    for (const machine of lost()) await stopsItself(machine);
    await guarantee('two writers', async () => expect(await db(1).run(CONTROL)).toBe(before));
  });

  it('When a lost machine returns', async () => {
    // The rotation has revoked the token that recover printed.
    const created = await ctl(3, 'join-token create --uses 2');
    tutorial.values.token = /(tenure1\.\S+)/.exec(created)?.[1] ?? '';
    await tutorial.follow('When a lost machine returns', 'recovery/from-a-survivor');
    await expect.poll(() => standbys(db(1)), PATIENTLY).toEqual(['db1', 'db2']);
    await db(3).run(AMCHECK);
  });
}

export function totalLoss(): void {
  it('new addresses of one machine, and then of all, need no clone', async () => {
    const copies = () => onEach(machines.all, 'sudo stat -c %i /var/lib/postgresql/shop/base');
    const before = await copies();
    await changeAddress(2, 32);
    await tutorial.follow('One machine has a new address', 'new-addresses');
    await Promise.all([1, 2, 3].map((number) => changeAddress(number, 20 + number)));
    await succeeds(db(1), NO_SERVER);
    await tutorial.follow('All machines have new addresses', 'new-addresses');
    await leadFromDb1();
    expect(await copies()).toEqual(before);
  });

  it('the recovered cluster takes a backup that verifies, and fails over', async () => {
    await ctl(1, 'edit-config --force -p work_mem=17MB');
    // A scheduled job may still be running.
    await succeeds(db(1), 'sudo tenurectl backup create --type incr');
    await succeeds(db(1), 'sudo tenurectl backup verify');
    await expectFailover('after_recovery');
  });

  it('After the loss of everything', async () => {
    const rows = 'SELECT id FROM after_recovery ORDER BY id';
    const primary = (await psql(db(2), 'SELECT pg_is_in_recovery()')) === 'f' ? db(2) : db(3);
    const archived = await psql(primary, rows);
    await archiveWal(primary);
    await machines.replace(3);
    await tutorial.install();
    await installOptional(machines.all);
    await expect(ctl(1, `${INIT} ${WITH_BACKUPS}`)).rejects.toThrow('--restore-from');
    await tutorial.follow('After the loss of everything', 'recovery/new-cluster');
    await guarantee('lost commit', async () => expect(await psql(db(3), rows)).toBe(archived));
    expect(await psql(db(3), 'SHOW work_mem')).toBe('17MB');
    expect(await pooled(db(2))).toBe('42');
  });

  it('the restored cluster is sound, and fails over', async () => {
    await db(1).run(AMCHECK);
    await eventually(db(1), 'sudo tenurectl doctor', /0 errors, 0 warnings, 0 incomplete/);
    await expectFailover('after_loss');
    await db(1).powerOn();
  });
}
