/** Changes of settings, and updates of packages. */
import { expect, it, onTestFinished } from 'vitest';
import type { Finding } from '../../../../src/protocol/health.ts';
import { waitFor } from '../../../support/lab/index.ts';
import { asRoot, eventually, psql } from '../cluster-checks.ts';
import { ctl, db, leadFromDb1, PATIENTLY, pooled, tutorial } from './cluster.ts';
import { types } from './part.ts';

export const INSTALL_NEEDRESTART =
  'dpkg -i $(ls /var/cache/optional/*.deb | grep -e needrestart -e perl)';

const root = (script: string): Promise<string> => db(3).run(asRoot(script));
const processes = (): Promise<string> =>
  root(`systemctl show -p MainPID tenure@main tenure-{etcd,haproxy,pgbouncer}
    head -n 1 /var/lib/postgresql/shop/postmaster.pid`);

/** The machines have no way out, so this stands in for Debian's mirror. */
const LOCAL_MIRROR = `cd /var/cache/optional; deb=$(ls postgresql-*-cron_*.deb)
  { dpkg-deb -f $deb | grep .; echo "Filename: ./$deb"; echo "Size: $(stat -c %s $deb)"
    echo "SHA256: $(sha256sum $deb | cut -c 1-64)"; } > Packages
  list=/etc/apt/sources.list.d/local.list
  echo "deb [trusted=yes] file:$PWD ./" > $list
  apt-get update -o Dir::Etc::SourceList=$list -o Dir::Etc::SourceParts=-`;

/** Waits for the finding, types its remedy on db3, and sees it clear. */
async function repairs(id: string): Promise<void> {
  const find = async (): Promise<Finding | undefined> => {
    const { output } = await db(3).type('sudo tenurectl doctor -f json 2> /dev/null');
    return JSON.parse(output).findings.find((one: Finding) => one.id === id);
  };
  const { remedy } = await waitFor(id, PATIENTLY.timeout, find, 2000);
  const commands = remedy.flatMap(({ command }) => command ?? []);
  expect(commands).not.toEqual([]);
  for (const command of commands) await db(3).run(command);
  await expect.poll(find, PATIENTLY).toBeUndefined();
}

export function operations(): void {
  types('settings', 'Changing settings', 'Listing and undoing changes', 'Where a change applies');

  it('Rolling restart', async () => {
    await tutorial.follow('Rolling restart', 'operations');
    await leadFromDb1();
  });

  types('settings', "Moving settings out of the machines' files");
  types('operations', 'Maintenance mode');

  it('doctor prints the command that installs a missing library', async () => {
    await root(`${LOCAL_MIRROR}; dpkg -r $(dpkg-deb -f $deb Package)`);
    await psql(db(1), 'CREATE ROLE jobs; ALTER ROLE jobs SET session_preload_libraries = pg_cron');
    onTestFinished(async () => void (await psql(db(1), 'DROP ROLE jobs')));
    await repairs('software.missing');
  });

  it("doctor prints the restart that corrects an earlier release's pgbouncer.ini", async () => {
    const file = '/etc/tenure/pgbouncer.ini';
    await root(`systemctl stop tenure-machine tenure-pgbouncer
      sed -i 's/^track_extra_parameters.*/ignore_startup_parameters = extra_float_digits/' ${file}
      systemctl start tenure-pgbouncer tenure-machine`);
    await eventually(db(3), `sudo cat ${file}`, /^track_extra_parameters/m);
    await repairs('poolers.startup-hang');
    await expect.poll(() => pooled(db(3)), PATIENTLY).toBe('42');
  });

  it('package updates restart nothing that serves clients', async () => {
    // Without /sbin/init, maintainer scripts start and stop nothing.
    await root(`${INSTALL_NEEDRESTART}; ln -sf /usr/lib/systemd/systemd /sbin/init`);
    const before = await processes();
    const output = await root(`dpkg -i tenure_*.deb
      dpkg-reconfigure -f noninteractive postgresql-17 etcd-server haproxy pgbouncer
      for file in /usr/lib/*/libc.so.6; do cp -p $file $file.new; mv $file.new $file; done
      needrestart -l -r a`);
    expect(await processes()).toBe(before);
    expect(output).toMatch(/being deferred:.*tenure-etcd.*tenure@main/s);
  });

  it('they take effect in a rolling restart', async () => {
    const before = (await processes()).split(/\s+/);
    expect((await db(2).type('sudo tenurectl doctor')).output).toContain(
      'services.outdated on db3',
    );
    await ctl(2, 'restart --rolling --pending --force --timeout 90');
    // HAProxy's master keeps its pid.
    expect((await processes()).split(/\s+/).filter((one) => before.includes(one))).toHaveLength(1);
    expect(await root('needrestart -b -l -r l')).not.toMatch(/SVC: tenure/);
  });

  it("the package repairs an earlier release's unit for PgBouncer", async () => {
    const unit = '/etc/systemd/system/tenure-pgbouncer.service';
    const current = await root(`cat ${unit}`);
    await root(`sed -i 's/^ExecStop=.*/KillSignal=SIGQUIT/' ${unit}; dpkg-reconfigure tenure`);
    expect(await root(`cat ${unit}`)).toBe(current);
    expect(current).toContain('ExecStop=');
  });
}
