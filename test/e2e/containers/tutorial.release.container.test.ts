/** A cluster from the .deb of the previous release, with edited files, is upgraded and moves its settings into /config. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { SteadyWriter } from '../../support/lab/index.ts';
import {
  asRoot,
  eventually,
  expectNoLostRow,
  installOptional,
  joinThrough,
  psql,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import { told } from './composed.ts';
import { Machines } from './machines.ts';
import { loginAt, Tutorial } from './tutorial.ts';

const machines = new Machines('198.18.3.');
const tutorial = new Tutorial(machines);
const db = (number: number) => machines.get(`db${number}`);
const ctl = (number: number, args: string) => db(number).run(`sudo tenurectl ${args}`);
const onAll = (sql: string) => Promise.all(machines.all.map((one) => psql(one, sql)));

const EDITS = `cd /etc/tenure
  sed -i 's/^  parameters:$/&\\n    random_page_cost: 1.1/' main.yml
  test $HOSTNAME != db2 || sed -i 's/^  parameters:$/&\\n    work_mem: 32MB # for reports/' main.yml
  sed -i 's/^global$/&\\n    description edited/' haproxy.cfg
  systemctl reload tenure@main`;
const IN_FORCE = `SELECT setting FROM pg_settings WHERE name IN ('archive_command', 'archive_mode', 'random_page_cost', 'shared_buffers', 'work_mem') ORDER BY name;
  SELECT type, database, user_name, address, auth_method FROM pg_hba_file_rules`;
const STARTED = 'SELECT pg_postmaster_start_time()';

describe('a cluster of the previous release', { timeout: 900_000 }, () => {
  let writer: SteadyWriter;
  let before: string[];

  beforeAll(async () => {
    await machines.boot(3);
    await installOptional(machines.all);
    await Promise.all(
      machines.all.map(async (one) => {
        await one.run('mv tenure_*.deb new.deb');
        await one.upload(told('TENURE_TEST_PREVIOUS_DEB'));
        await one.run('sudo dpkg -i tenure_*.deb');
      }),
    );
    await ctl(1, 'init --scope shop --stop-postgresql --backup-repository /mnt/backups');
    for (const number of [2, 3]) await joinThrough(db(1), db(number));
    await ctl(1, "edit-config --force --add postgresql.pg_hba='host all bob all reject'");
    for (const one of machines.all) await one.run(asRoot(EDITS));
    for (const one of machines.all)
      await eventually(one, "sudo -iu postgres psql -Atc 'SHOW random_page_cost'", /^1\.1$/);
    before = await onAll(IN_FORCE);
    writer = await SteadyWriter.start({ ...(await loginAt(db(2))), everyMs: 50 });
  }, 900_000);
  afterAll(async () => {
    await writer?.stop();
    await machines.remove();
  });
  stopAtFirstFailure(machines, tutorial);

  it('runs the new release after one rolling restart, with the same servers and settings', async () => {
    await Promise.all(machines.all.map((one) => one.run('sudo dpkg -i new.deb')));
    await eventually(db(1), 'sudo tenurectl doctor || true', /services\.outdated/);
    const servers = await onAll(STARTED);
    expect(await ctl(1, 'restart --rolling --pending --force')).toMatch(
      /Renewed etcd on db1.*Renewed the daemon on db1/s,
    );
    expect(await onAll(STARTED)).toEqual(servers);
    expect((await db(1).type('sudo tenurectl doctor')).output).not.toContain('services.outdated');
    // tenure-machine has added the login queue to the edited haproxy.cfg, and HAProxy runs with it.
    for (const one of machines.all)
      await eventually(one, "curl -fsS 'http://127.0.0.1:7000/;csv'", /^pool-writes,/m);
    // This release wraps archive_command.
    const withoutCommand = (text: string) => text.replace(/.*archive-push.*/, '');
    expect((await onAll(IN_FORCE)).map(withoutCommand)).toEqual(before.map(withoutCommand));
    before = await onAll(IN_FORCE);
  });

  it('moves what the files share, and keeps every edit', async () => {
    expect(await ctl(3, 'migrate-config --dry-run')).toMatch(/work_mem.*db2: 32MB/s);
    await ctl(3, 'migrate-config --force');
    expect(await onAll(IN_FORCE)).toEqual(before);
    expect(await ctl(1, 'show-config')).toMatch(
      /random_page_cost.*bob all reject.*\/mnt\/backups/s,
    );
    const file = await db(2).run('sudo cat /etc/tenure/main.yml');
    expect(file).toContain('32MB # for reports');
    await expect(ctl(1, 'revert-config --force')).rejects.toThrow('migrate-config moved');
  });

  it('lists and undoes a change, as the manual shows', async () => {
    await tutorial.follow('Listing and undoing changes', 'settings');
    expect(await onAll('SHOW lock_timeout')).toEqual(['0', '0', '0']);
  });

  it('is then changed by edit-config', async () => {
    const change = `-p work_mem=64MB -s tenure.pgbouncer=true -s 'tenure.client_networks=[${machines.subnet}1/32]'`;
    expect(await ctl(1, `edit-config --force ${change}`)).toMatch(/db2: .*work_mem is overridden/);
    expect(await onAll('SHOW work_mem')).toEqual(['64MB', '32MB', '64MB']);
    const { password } = await loginAt(db(3));
    const url = '"$(sudo tenurectl connection --driver libpq --pgbouncer)"';
    await eventually(
      db(3),
      `PGPASSWORD=${password} psql ${url} -Atc 'SELECT pg_is_in_recovery()'`,
      /^f$/m,
    );
    expect(await db(2).run('sudo cat /etc/tenure/haproxy.cfg')).toContain('description edited');
    await expectNoLostRow(db(2), writer);
  });

  it('rotates its credentials without a failover, and still takes a backup', async () => {
    await writer.stop();
    const servers = await onAll(`${STARTED}, pg_is_in_recovery()`);
    await ctl(2, 'rotate --force');
    await ctl(2, 'rotate --finish --force');
    expect(await onAll(`${STARTED}, pg_is_in_recovery()`)).toEqual(servers);
    await ctl(2, 'backup create --type incr');
    await eventually(db(1), 'sudo tenurectl doctor', /0 errors, .* 0 incomplete/);
  });
});
