/** The cluster gets the hardened unit, PgBouncer and backups, which the later parts keep. */
import { afterAll, expect, it } from 'vitest';
import { asRoot, eventually, installOptional, psql } from '../cluster-checks.ts';
import {
  ctl,
  db,
  FULL_BACKUP,
  leadFromDb1,
  machines,
  PATIENTLY,
  pooled,
  tutorial,
} from './cluster.ts';
import { types } from './part.ts';

const DROP_IN = '/etc/systemd/system/tenure@.service.d/hardened.conf';
const HARDEN = `install -D /usr/share/doc/tenure/deploy/systemd/hardened.conf ${DROP_IN}`;
const RESTART = 'systemctl daemon-reload; systemctl restart tenure@main';

const fullBackups = async (): Promise<Set<string>> =>
  new Set((await ctl(1, 'backup list')).match(new RegExp(FULL_BACKUP, 'g'))?.sort());

export function backups(): void {
  afterAll(() => machines.discard('db4'));

  it('the unit gives the daemon priority over PostgreSQL', async () => {
    const nice = (pid: string) => db(1).run(`cut -d' ' -f19 /proc/$(sudo ${pid})/stat`);
    expect(await nice('systemctl show --value -p MainPID tenure@main')).toBe('-10');
    expect(await nice('head -1 /var/lib/postgresql/shop/postmaster.pid')).toBe('0');
  });

  it('the standbys stream under the hardened unit', async () => {
    // The drop-in of earlier releases lacks the directory of the password file.
    await db(2).run(asRoot(`${HARDEN}; sed -i 's|-/var/lib/tenure ||' ${DROP_IN}; ${RESTART}`));
    await db(3).run(asRoot(`${HARDEN}; ${RESTART}`));
    await leadFromDb1();
    await eventually(
      db(2),
      'sudo journalctl -u tenure@main | grep pgpass',
      /read-only file system/,
    );
  });

  it('doctor reports a password file that became unwritable', async () => {
    const { output } = await db(3).type(
      asRoot(`chmod u-w /var/lib/tenure; trap 'chmod u+w /var/lib/tenure' EXIT; tenurectl doctor`),
    );
    expect(output).toMatch(/ERROR rewind.pgpass-unwritable.*db3/);
  });

  it("PgBouncer starts once it is installed, beside Debian's own", async () => {
    const turn = (on: boolean) => ctl(1, `edit-config --force -s tenure.pgbouncer=${on}`);
    expect(await turn(true)).toContain('apt install pgbouncer');
    await installOptional([db(1), db(2), db(3)]);
    await db(1).run('sudo systemctl start pgbouncer');
    for (const number of [1, 2, 3])
      await expect.poll(() => pooled(db(number)), PATIENTLY).toBe('42');
    await turn(false);
    await expect(pooled(db(1))).rejects.toThrow('refused');
    await turn(true);
    expect(await pooled(db(1))).toBe('42');
  });

  it('Setup', async () => {
    await tutorial.follow('Setup', 'backups');
    await leadFromDb1();
    await eventually(db(1), 'sudo tenurectl backup list', FULL_BACKUP);
  });

  it('a hardened machine with a data disk joins once it has the programs and the repository', async () => {
    const token = /(tenure1\.\S+)/.exec(await ctl(1, 'join-token create'))?.[1];
    await db(4).run(
      asRoot(`${HARDEN}; echo ${token} > /root/token; mkdir /disk
        for folder in /disk /mnt/backups; do mount -t tmpfs -o mode=755 none $folder; done`),
    );
    const join = `join ${db(1).address} --token-file /root/token --data-dir /disk --stop-postgresql`;
    await expect(ctl(4, join)).rejects.toThrow(
      /apt install pgbouncer.*apt install pgbackrest.*not mounted at .*3 problems/s,
    );
    await db(4).run('sudo umount /mnt/backups');
    await installOptional([db(4)]);
    await ctl(4, join);
    expect(await psql(db(4), 'SHOW data_directory')).toBe('/disk/shop');
    expect(await pooled(db(4))).toBe('42');
    await ctl(4, 'leave --force');
  });

  types(
    'backups',
    'Schedule and retention',
    'Taking and verifying a backup',
    'Joining an existing pgBackRest setup',
  );

  it('When something is found', async () => {
    const [oldest = '', ...newer] = await fullBackups();
    await tutorial.follow('When something is found', 'backups', (line) =>
      line.replace('20260222-010000F', oldest),
    );
    expect(await fullBackups()).toEqual(new Set(newer));
  });
}
