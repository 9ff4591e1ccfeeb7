/** The backups move to object storage, PostgreSQL runs without Tenure, and the machines leave. */
import { expect, it } from 'vitest';
import { RCLONE } from '../../../backup/object-storage.ts';
import { needs } from '../../../support/needs.ts';
import { asRoot, eventually, psql } from '../cluster-checks.ts';
import { ctl, db, leadFromDb1, machines, NO_LEADER, PATIENTLY, tutorial } from './cluster.ts';
import { serveBucket } from './object-storage.ts';
import { INSTALL_NEEDRESTART } from './operations.ts';
import { types } from './part.ts';

export function leaving(): void {
  types('backups', 'Turning backups off');

  it('Object storage and secrets', needs(Boolean(RCLONE), 'rclone'), async () => {
    await serveBucket(db(3), 'example-backups');
    await db(1).run(
      "printf 'repo1-%s\\n' s3-key=access-key s3-key-secret=secret-key cipher-pass=phrase > secrets.txt",
    );
    await tutorial.follow('Object storage and secrets', 'backups', (line) =>
      line.replace(
        /(-s \S+)s3-endpoint=\S+/,
        '$1s3-endpoint=db3 $1s3-uri-style=path $1storage-port=9000',
      ),
    );
    await eventually(db(3), 'sudo find /srv/s3', /shop\/\d{8}-\d{6}F\/backup\.manifest$/m);
  });

  it('Running PostgreSQL without Tenure', async () => {
    await tutorial.follow('Start the primary by hand', 'recovery/without-tenure', (line) =>
      line.replace('/17/', '/*/'),
    );
    await psql(db(1), 'CREATE TABLE unmanaged AS SELECT 7');
    await eventually(db(1), 'sudo tenurectl list', NO_LEADER);
    await db(1).run('sudo systemctl start tenure@main');
    await eventually(db(1), 'sudo tenurectl list', /db1 .* Leader/);
    for (const number of [2, 3]) await db(number).run('sudo systemctl start tenure@main');
    await expect.poll(() => psql(db(3), 'TABLE unmanaged'), PATIENTLY).toBe('7');
    await leadFromDb1();
  });

  it('apt autoremove removes nothing that the cluster uses', async () => {
    const used = 'postgresql-17 postgresql-17-cron etcd-server haproxy pgbouncer pgbackrest';
    const output = await db(2).run(
      asRoot(`${INSTALL_NEEDRESTART}; pg_dropcluster 17 main; dpkg -r postgresql
        apt-mark auto needrestart ${used}
        apt-get -s -o APT::AutoRemove::SuggestsImportant=false autoremove`),
    );
    expect(output).toContain('Remv needrestart ');
    expect(used.split(' ').filter((name) => output.includes(`Remv ${name} `))).toEqual([]);
  });

  it('the package cannot be removed until its machine has left', async () => {
    await expect(db(2).run('sudo dpkg -r tenure')).rejects.toThrow('sudo tenurectl leave');
    await ctl(2, 'leave --force');
    await db(2).run('sudo dpkg -P tenure');
  });

  it(
    'the last machine archives its WAL, and its data start as printed',
    needs(Boolean(RCLONE), 'rclone'),
    async () => {
      await ctl(3, 'leave --force');
      const lastWal = await psql(
        db(1),
        'CREATE TABLE last (); SELECT pg_walfile_name(pg_current_wal_lsn())',
      );
      const printed = await db(1).run('echo shop | sudo tenurectl leave');
      expect(await db(3).run('sudo find /srv/s3')).toContain(`${lastWal}-`);
      const units =
        'systemctl show -p ActiveState,UnitFileState tenure@main tenure-{etcd,machine,haproxy,pgbouncer}';
      for (const machine of machines.all)
        expect(await machine.run(units)).not.toMatch(/=(activ|enabled)/);
      await db(1).run(`set -e; ${printed.match(/sudo -u .*/g)?.join('\n')}`);
      await psql(db(1), 'CREATE TABLE alone ()');
    },
  );
}
