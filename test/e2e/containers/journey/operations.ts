/** Changes of settings, and updates of packages. */
import { expect, it } from 'vitest';
import { asRoot } from '../cluster-checks.ts';
import { ctl, db, leadFromDb1, tutorial } from './cluster.ts';
import { types } from './part.ts';

export const INSTALL_NEEDRESTART =
  'dpkg -i $(ls /var/cache/optional/*.deb | grep -e needrestart -e perl)';

const root = (script: string): Promise<string> => db(3).run(asRoot(script));
const processes = (): Promise<string> =>
  root(`systemctl show -p MainPID tenure@main tenure-{etcd,haproxy,pgbouncer}
    head -n 1 /var/lib/postgresql/shop/postmaster.pid`);

export function operations(): void {
  types('operations', 'Changing settings', 'Listing and undoing changes', 'Where a change applies');

  it('Rolling restart', async () => {
    await tutorial.follow('Rolling restart', 'operations');
    await leadFromDb1();
  });

  types('operations', "Moving settings out of the machines' files", 'Maintenance mode');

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
