/** The tutorial, and then the replacement of a dead machine. It also runs on other versions of Debian and PostgreSQL. */
import { rootCertificates } from 'node:tls';
import { expect, it } from 'vitest';
import { connect, guarantee, query, type SteadyWriter } from '../../../support/lab/index.ts';
import { eventually, expectNoLostRow, primaryBehind, psql, standbys } from '../cluster-checks.ts';
import { etcdctl, etcdStatus, etcdVoters, loginAt } from '../tutorial.ts';
import {
  ctl,
  db,
  INIT,
  leadFromDb1,
  PATIENTLY,
  pooled,
  tutorial,
  untilDb1MayLead,
  WITH_BACKUPS,
  writeThrough,
} from './cluster.ts';

export function gettingStarted(): void {
  newCluster();
  refusals();
  lostMachine();
}

function newCluster(): void {
  it('is created by one command on each machine, and init can be repeated', async () => {
    await tutorial.follow('Prepare the place for the backups');
    await tutorial.follow('Start the first machine');
    expect(await ctl(1, `${INIT} ${WITH_BACKUPS}`)).toContain('is already set up in cluster shop');
    await tutorial.follow('Join the other machines');
    expect(await etcdVoters(db(1))).toEqual(['db1', 'db2', 'db3']);
    expect((await etcdStatus(db(1))).leads).toBe(false);
  });

  it('takes and tests a backup, and gives doctor nothing to report', async () => {
    await tutorial.follow('Check the cluster');
    expect(await standbys(db(1))).toEqual(['db2', 'db3']);
  });

  it('has its primary behind port 5000 of every machine, with verified TLS', async () => {
    await tutorial.follow('Connect');
    for (const number of [1, 2, 3]) expect(await primaryBehind(db(number))).toBe(db(1).address);
    const { ssl, ...plain } = await loginAt(db(2));
    const otherCa = { ...plain, ssl: { ...ssl, ca: rootCertificates[0] ?? '' } };
    await expect(connect(otherCa)).rejects.toThrow(/self-signed certificate|unable to verify/);
    await expect(connect(plain)).rejects.toThrow(/no encryption/);
  });

  it("gets a database, which the application's role reaches through PgBouncer", async () => {
    // Without a terminal, createuser reads the password and its repetition from its input.
    await tutorial.follow("Create the application's database", undefined, (line) =>
      line.includes('--pwprompt') ? `printf 'of-app\\nof-app\\n' | ${line}` : line,
    );
    const url = '"$(sudo tenurectl connection --driver libpq --pgbouncer -U app --dbname shop)"';
    expect(await db(2).run(`PGPASSWORD=of-app psql ${url} -Atc 'SELECT user'`)).toBe('app');
  });

  it('takes a setting from any machine', async () => {
    await tutorial.follow('Change a setting');
    expect(await psql(db(2), 'SHOW work_mem')).toBe('16MB');
  });

  it.each([1, 2])('lets no other user of db%i read a secret', async (number) => {
    const machine = db(number);
    await machine.run(
      `{ sudo awk '/^[a-z]+: / { print $2 }' /etc/tenure/passwords.yml
         sudo awk 'FNR == 3' /etc/tenure/tls/ca.key /etc/tenure/tls/machine.key; } > /dev/shm/secrets`,
    );
    const places =
      '/etc /var/lib/tenure /var/lib/postgresql /var/log /run /tmp /proc/[0-9]*/cmdline';
    const search = `grep -rlsF -D skip -f /dev/shm/secrets ${places}`;
    expect((await machine.type(`sudo ${search}`)).output).toContain('/etc/tenure/tls/ca.key');
    expect((await machine.type(search)).output).toBe('');
  });
}

function refusals(): void {
  /** What a join or a write would change, in the cluster and on the machine that asks. */
  const state = () =>
    Promise.all([
      db(1).run(`${etcdctl(db(1))} member list`),
      db(1).run('sudo tenurectl show-config; sudo cat /etc/tenure/haproxy.cfg'),
      db(4).run('sudo find /etc/tenure /etc/systemd/system /var/lib/postgresql -maxdepth 2'),
      db(4).run('pg_lsclusters; cat /etc/postgresql/*/main/start.conf; ls /var/lib'),
    ]);

  it("refuses a wrong token, and leaves Debian's server and the units alone", async () => {
    const before = await state();
    const wrong = `${tutorial.values.token?.slice(0, -32)}${'0'.repeat(32)}`;
    expect(
      await db(4).type(`sudo tenurectl join ${db(1).address} --token ${wrong} --stop-postgresql`),
    ).toEqual({
      code: 1,
      output: expect.stringContaining('refused the join: the token is not valid'),
    });
    expect(await state()).toEqual(before);
  });

  it('refuses a write with a viewer token, and a read without a token', async () => {
    await tutorial.follow('Give read-only access');
    const before = await state();
    const curl = `curl -sS --cacert /etc/tenure/tls/ca.crt -w ' %{http_code}' https://${db(1).address}:8008/config`;
    const write = `${curl} -H 'Authorization: Bearer ${tutorial.values.viewer}' -X PATCH -d '{"ttl": 60}'`;
    expect(await db(2).run(write)).toMatch(
      /has the role viewer, but this request needs the role operator 403$/,
    );
    expect(await db(2).run(curl)).toMatch(/ 401$/);
    expect(await state()).toEqual(before);
  });
}

function lostMachine(): void {
  let writing: SteadyWriter;

  it('the first machine loses power, and no acknowledged row is lost', async () => {
    writing = await writeThrough(db(2), 'steady');
    await db(1).cutPower();
    await expectNoLostRow(db(2), writing);
    await tutorial.follow('Try a failover');
  });

  it('it returns, and the tutorial ends with the cluster of the other pages', async () => {
    await db(1).powerOn();
    await untilDb1MayLead();
    await tutorial.follow('Move the primary back');
    expect(await primaryBehind(db(2))).toBe(db(1).address);
    await leadFromDb1();
    await expectNoLostRow(db(2), writing);
  });

  it('it is lost for good, and a fourth machine takes its place', async () => {
    await db(1).cutPower();
    await expectNoLostRow(db(2), writing);
    await tutorial.follow('Replacing a dead machine', 'machines');
    expect(await pooled(db(4))).toBe('42');
    expect(await etcdVoters(db(4))).toEqual(['db2', 'db3', 'db4']);
    const primary = await primaryBehind(db(4));
    for (const machine of [db(2), db(3), db(4)]) {
      expect(await primaryBehind(machine)).toBe(primary);
      expect(await machine.run('sudo cat /etc/tenure/haproxy.cfg')).not.toContain(db(1).address);
    }
    const sync = await db(4).run(`${etcdctl(db(4))} get /service/shop/sync --print-value-only`);
    expect(sync).toMatch(/"leader":"db[23]"/);
    expect(sync).not.toContain('db1');
    const slots = 'SELECT slot_name FROM pg_replication_slots';
    expect(await query(await loginAt(db(4)), slots)).not.toContainEqual({ slot_name: 'db1' });
    await expectNoLostRow(db(4), writing);
  });

  it('the primary reboots, and comes back as a standby', async () => {
    const address = await primaryBehind(db(4));
    const primary = address === db(2).address ? db(2) : db(3);
    await primary.reboot();
    await guarantee('no recovery', () =>
      expect.poll(() => standbys(primary), PATIENTLY).toContain(primary.name),
    );
    await expectNoLostRow(primary, writing);
    expect(await primary.run('systemctl is-system-running')).toBe('running');
    await eventually(db(4), 'sudo tenurectl doctor', /would survive.* 0 errors, .* 0 incomplete/s);
  });
}
