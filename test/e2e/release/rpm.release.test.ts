/** The .rpm on Debian machines that have dnf and RHEL's layout. Each test builds on the previous one. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  asRoot,
  eventually,
  joinThrough,
  psql,
  stopAtFirstFailure,
} from '../containers/cluster-checks.ts';
import { type Machine, Machines } from '../containers/machines.ts';
import { etcdVoters, Tutorial } from '../containers/tutorial.ts';
import { expectCodeCaches, expectSwitchover, released } from './release.ts';

const INIT = 'sudo tenurectl init --scope shop';

const machines = new Machines(undefined, {
  system: { image: 'tenure-test/rpm', flags: [], upload: released('*.x86_64.rpm') },
});
const db = (number: number): Machine => machines.get(`db${number}`);

beforeAll(() => machines.boot(3));
afterAll(() => machines.remove());
stopAtFirstFailure(machines, new Tutorial(machines));

it('is installed by dnf, and makes its code caches', async () => {
  await Promise.all(machines.all.map((one) => one.run('sudo dnf install -y ./tenure-*.rpm')));
  await expectCodeCaches(db(1), 'x64');
});

it('names dnf for missing programs', async () => {
  await db(1).run('sudo mv /usr/pgsql-17 /usr/bin/etcd /opt/');
  const { output } = await db(1).type(`${INIT} --pgbouncer`);
  await db(1).run('sudo mv /opt/pgsql-17 /usr/ && sudo mv /opt/etcd /usr/bin/');
  expect(output).toMatch(/dnf install postgresql\d+-server/);
  expect(output).toMatch(/dnf install etcd .*extras/);
  expect(output).toContain('dnf install pgbouncer');
});

it('adopts a server only once its own service is disabled', async () => {
  await db(3).run('sudo -iu postgres /usr/pgsql-17/bin/initdb -N /var/lib/pgsql/17/data');
  await db(3).run('sudo systemctl enable --now postgresql-17');
  await expect(db(3).run(`${INIT} --adopt`)).rejects.toThrow('systemctl disable postgresql-17');
  await db(3).run(`sudo systemctl disable postgresql-17 && ${INIT} --adopt`);
  expect(await psql(db(3), 'SHOW data_directory')).toBe('/var/lib/pgsql/17/data');
  expect(await psql(db(3), "SELECT pg_read_file('/proc/self/cgroup')")).toContain('tenure@main');
  await db(3).run('sudo tenurectl leave --force');
});

it('creates a cluster in /var/lib/pgsql, with the programs in /usr/pgsql-17', async () => {
  await db(1).run(INIT);
  await joinThrough(db(1), db(2));
  const printed = await db(1).run('sudo tenurectl join-token create');
  await db(3).run(`${/(echo .*)?sudo tenurectl join .*/.exec(printed)?.[0]} --witness`);
  expect(await etcdVoters(db(1))).toEqual(['db1', 'db2', 'db3']);
  for (const machine of [db(1), db(2)]) {
    expect(await psql(machine, 'SHOW data_directory')).toBe('/var/lib/pgsql/shop');
    expect(await machine.run('pgrep -a postgres')).toContain('/usr/pgsql-17/bin/postgres');
  }
  for (const machine of machines.all) await machine.run('test ! -e /var/lib/postgresql');
});

it('returns after a reboot, with hardened.conf', async () => {
  await db(2).run(
    'sudo install -D -m 644 -t /etc/systemd/system/tenure@.service.d /usr/share/doc/tenure/deploy/systemd/hardened.conf',
  );
  await db(2).reboot();
  await eventually(db(2), 'pgrep -a postgres', /walreceiver/);
});

it('switches over, and loses no row', () => expectSwitchover(db(1), db(2)));

it('restarts only tenure-machine when it is replaced, and leaves /etc/tenure to postgres', async () => {
  const pids = (units: string) => db(2).run(`systemctl show --value -p MainPID ${units}`);
  const serving = 'tenure@main tenure-etcd tenure-haproxy';
  const [before, machine] = [await pids(serving), await pids('tenure-machine')];
  await db(2).run('sudo dnf reinstall -y ./tenure-*.rpm');
  expect(await pids(serving)).toBe(before);
  expect(['0', machine]).not.toContain(await pids('tenure-machine'));
  expect(await db(2).run('stat -c %U /etc/tenure')).toBe('postgres');
  await expectCodeCaches(db(2), 'x64');
  await eventually(db(2), 'sudo tenurectl doctor || true', / 0 errors/);
});

it('is removed only after leave, and keeps the data', async () => {
  await expect(db(1).run('sudo dnf remove -y tenure')).rejects.toThrow('protected');
  await expect(db(1).run('sudo rpm -e tenure')).rejects.toThrow('sudo tenurectl leave');
  expect(await db(1).run('sudo rpm --verify tenure')).toBe('');
  await db(1).run(asRoot('tenurectl leave --force; rpm -e tenure; test ! -e /usr/lib/tenure'));
  expect(await db(1).run('sudo cat /var/lib/pgsql/shop/PG_VERSION')).toBe('17');
});
